# refused: router.config.sip.peers.sbc needs a key_file
integrations: {sip: true}
router: {config: {sip: {peers: {sbc: {sources: [192.0.2.7]}}}}}
