# refused: set integrations.sipTlsSecret
integrations: {sipTls: true}
