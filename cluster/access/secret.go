package access

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"math/big"
	"strings"

	"tiercel/cluster/model"
)

// A secret is SecretPrefix and 32 random bytes in base 62. The prefix lets people, and
// programs that look for leaked secrets, see what it is.
const (
	SecretPrefix = model.TokenPrefix
	// HubPrefix may replace SecretPrefix. Some clients of the hub send only this prefix with letters and digits.
	HubPrefix    = "hf_"
	secretBytes  = 32
	secretDigits = 43
)

// Hash is the stored form of a secret.
type Hash [sha256.Size]byte

// String writes a hash as it stands in a token file.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// NewSecret draws a secret.
func NewSecret(random io.Reader) (string, error) {
	var raw [secretBytes]byte
	if _, err := io.ReadFull(random, raw[:]); err != nil {
		return "", model.Errorf(model.CodeInternal, "make a token", "no random bytes: %w", err)
	}
	return fmt.Sprintf("%s%0*s", SecretPrefix, secretDigits, new(big.Int).SetBytes(raw[:]).Text(62)), nil
}

// HashOf hashes a secret. It returns invalid_argument unless the secret has the format of NewSecret, because other
// secrets may be guessable. Both prefixes give the same hash.
func HashOf(secret string) (Hash, error) {
	digits, found := strings.CutPrefix(secret, SecretPrefix)
	if !found && !strings.ContainsAny(strings.TrimPrefix(secret, HubPrefix), "-_") { // ForLog would not mask those
		digits, found = strings.CutPrefix(secret, HubPrefix)
	}
	if found && len(digits) == secretDigits && !strings.ContainsFunc(digits, notInSecret) {
		text := append(make([]byte, 0, 2*secretBytes), SecretPrefix...) // on the stack
		return sha256.Sum256(append(text, digits...)), nil
	}
	return Hash{}, model.Errorf(model.CodeInvalidArgument, "read a token",
		"this is not a token of Tiercel: %s and %d characters; make one with 'tiercel access token create'",
		SecretPrefix, secretDigits)
}

// notInSecret reports whether a character cannot be part of a secret. NewSecret never uses "-" and "_", but token files
// outlast formats, and may have tokens in base64url.
func notInSecret(r rune) bool {
	return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && r != '-' && r != '_'
}

// ParseHash reads what String wrote.
func ParseHash(text string) (h Hash, err error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(h) {
		return h, model.Errorf(model.CodeInvalidArgument, "read a token's hash",
			"%d hexadecimal digits are wanted, as 'tiercel security token-file create' and "+
				"'tiercel security token-file hash' write them", 2*len(h))
	}
	return Hash(raw), nil
}
