# refused: router.config.authentication is managed by the chart
authentication: {mode: required}
router: {config: {authentication: "off"}}
