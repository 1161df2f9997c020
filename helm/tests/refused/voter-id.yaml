# refused: meta.config.id is managed by the chart
meta: {config: {id: 1}}
