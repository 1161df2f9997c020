# refused: nodes.config.advertise is managed by the chart
nodes: {config: {advertise: 10.0.0.1:7420}}
