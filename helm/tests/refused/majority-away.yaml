# refused: set it to at most 1
meta: {maxUnavailable: 2}
