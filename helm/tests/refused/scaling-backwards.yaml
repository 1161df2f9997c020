# refused: must not exceed maxReplicas
router: {autoscaling: {enabled: true, minReplicas: 5, maxReplicas: 3}}
