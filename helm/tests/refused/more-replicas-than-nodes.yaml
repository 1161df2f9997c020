# refused: each replica of a shard needs its own node. Raise founding.initialNodes
founding: {replication: 5}
