# refused: router.config.resp_listen is managed by the chart
router: {config: {resp_listen: "0.0.0.0:6379"}}
