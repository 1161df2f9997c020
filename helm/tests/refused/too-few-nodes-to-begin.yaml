# refused: the shards would never be assigned
nodes: {replicas: 2}
