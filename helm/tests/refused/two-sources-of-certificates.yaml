# refused: nodes.config.tls is managed by the chart
tls: {mode: builtin}
nodes: {config: {tls: {cert: /tls/cert.pem}}}
