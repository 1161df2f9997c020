# refused: tls.secrets.nodes is not set
tls: {mode: existing, secrets: {meta: voters, router: routers}}
