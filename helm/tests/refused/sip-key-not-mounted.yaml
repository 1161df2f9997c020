# refused: nothing is mounted there
integrations: {sip: true}
router: {config: {sip: {peers: {sbc: {sources: [192.0.2.7], key_file: /etc/dnc-sip-keys/sbc.key}}}}}
