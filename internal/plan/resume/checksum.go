package resume

import (
	"crypto/sha256"
	"encoding/hex"
)

// checksumSize is small, so that the journal reveals little about a confidential text that was not recognised as one.
const checksumSize = 3

// Checksum lets another controller recognise the answer to a read. The salt makes it differ between runs.
func Checksum(salt, answer string) string {
	sum := sha256.Sum256([]byte(salt + ":" + answer))
	return hex.EncodeToString(sum[:checksumSize])
}
