# refused: set only one
secretKey: {existingSecret: other, value: "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"}
