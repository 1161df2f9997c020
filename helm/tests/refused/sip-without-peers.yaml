# refused: list your switches in router.config.sip.peers
integrations: {sip: true}
