package tokens

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/atomicfile"
	"tiercel/messages/decode"
)

// HistoryFile is the file in a data directory that lists the credentials which the node's settings have had. A token
// file or a root key is part of a deployment, and returns with its rollback. The data directory does not, so the node
// can tell from this file that a credential was revoked.
const HistoryFile = "credentials.json"

const (
	// maxRevoked limits the revocations that a node remembers. It forgets the oldest first.
	maxRevoked = 2 * access.MaxTokens

	// A person may have chosen a secret key that is shorter than a generated one. Its fingerprint takes some
	// milliseconds to compute, which slows down an attacker who has the disk and guesses the secret.
	generatedSecretBytes, chosenSecretRounds = 40, 20_000
)

// source is the setting that provides a credential.
type source string

const (
	fromFile    source = "token-file"
	fromRootKey source = "root-key"
)

// sighting is a credential that the settings have had.
type sighting struct {
	Name        string    `json:"name"`
	Source      source    `json:"source"`
	Fingerprint string    `json:"fingerprint"`
	Revoked     time.Time `json:"revoked,omitzero"` // when the node first ran without it
	// ReturnedAs is the name under which the settings have this revoked credential now, if they do.
	ReturnedAs string `json:"returned_as,omitempty"`
	// Reinstated means that an operator wants the returned credential accepted. The revocation ends when the node
	// serves with it. A start or a reload without it cancels the request: the operator then meant another secret.
	Reinstated bool `json:"reinstated,omitempty"`
}

func (s sighting) isRevoked() bool { return !s.Revoked.IsZero() }

// history is the content of HistoryFile.
type history struct {
	Salt        string     `json:"salt"`
	Credentials []sighting `json:"credentials"`
}

// readHistory returns an empty history if the directory has none.
func readHistory(dir string) (*history, error) {
	path := filepath.Join(dir, HistoryFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return &history{Salt: rand.Text()}, nil
	}
	h := new(history)
	if err == nil {
		err = decode.Large.JSON(text, h)
	}
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "read the revoked credentials", "%s cannot be read: %v. "+
			"If you delete it, the node accepts all credentials of its token file and its root key", path, err)
	}
	return h, nil
}

func (h *history) write(dir string) error {
	text, err := json.MarshalIndent(h, "", " ")
	if err != nil {
		return err
	}
	return atomicfile.Replace(filepath.Join(dir, HistoryFile), text, 0o600)
}

// fingerprint identifies a secret without disclosing it. A credential keeps its fingerprint under another name or
// access key.
func (h *history) fingerprint(secret string, rounds int) string {
	sum, _ := pbkdf2.Key(sha256.New, secret, []byte(h.Salt), rounds, 16) // fails only for an invalid length
	return hex.EncodeToString(sum)
}

// sightings returns the tokens of a table, followed by its keys. The last rootKeys keys are not from the file.
func (h *history) sightings(table *access.Table, rootKeys int) (seen []sighting) {
	// The token file has only the hash of a token, and it is assumed to be that of a generated one. So tokens get one
	// round; compare chosenSecretRounds.
	for _, e := range table.Entries() {
		seen = append(seen, sighting{Name: e.Name, Source: fromFile, Fingerprint: h.fingerprint(e.Hash.String(), 1)})
	}
	keys := table.Keys()
	for i, k := range keys {
		rounds := 1
		if len(k.Secret) < generatedSecretBytes {
			rounds = chosenSecretRounds
		}
		s := sighting{Name: k.Name, Source: fromFile, Fingerprint: h.fingerprint(k.Secret, rounds)}
		if i >= len(keys)-rootKeys {
			s.Source = fromRootKey
		}
		seen = append(seen, s)
	}
	return seen
}

// record notes the credentials that the settings have now, and revokes the missing ones of the given sources. It
// returns the fingerprints of the credentials to refuse, and whether the history has changed.
//
// Unless the node is serving, it neither adds nor revokes a credential. It only notes which revoked ones have returned,
// so that Reinstate acts on the secrets that the node has warned of.
func (h *history) record(seen []sighting, sources []source, serving bool, now time.Time) (map[string]bool, bool) {
	nameOf := make(map[string]string, len(seen))
	for _, s := range seen {
		nameOf[s.Fingerprint] = s.Name
	}
	var revoked, justRevoked, accepted []sighting
	for _, s := range h.Credentials {
		switch {
		case s.isRevoked():
			s.ReturnedAs = nameOf[s.Fingerprint]
			s.Reinstated = s.Reinstated && s.ReturnedAs != ""
			// A serving node drops a reinstated credential from the revoked ones. It is accepted below, like a new one.
			if !s.Reinstated || !serving {
				revoked = append(revoked, s)
			}
		case !serving:
			accepted = append(accepted, s)
		case nameOf[s.Fingerprint] != "": // added below, with its current name and source
		// The credential has left a setting that the node still has. If the whole setting is missing, that may be a
		// mistake, and the default case keeps the credential; see Live.RevokeUnconfigured.
		case slices.Contains(sources, s.Source):
			s.Revoked = now.UTC().Truncate(time.Second)
			justRevoked = append(justRevoked, s)
		default:
			accepted = append(accepted, s)
		}
	}
	revoked = append(revoked, justRevoked...)
	revoked = revoked[max(0, len(revoked)-maxRevoked):]
	isRevoked := make(map[string]bool, len(revoked))
	for _, s := range revoked {
		// A reinstated credential is still listed only while the node does not serve yet. It is not refused.
		isRevoked[s.Fingerprint] = !s.Reinstated
	}
	for _, s := range seen {
		if serving && !isRevoked[s.Fingerprint] {
			accepted = append(accepted, s)
		}
	}
	before := h.Credentials
	h.Credentials = slices.Concat(revoked, accepted)
	return isRevoked, !slices.Equal(before, h.Credentials)
}

// CheckHistory returns the error with which Live.Remember would fail.
// It is nil if the caller cannot see into the directory, as when another user checks the node's settings.
func CheckHistory(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, HistoryFile)); err != nil {
		return nil //nolint:nilerr // see above
	}
	_, err := readHistory(dir)
	return err
}

// reinstate marks the refused credentials that have returned under a name, and reports whether there were any.
func (h *history) reinstate(name string) (found bool) {
	for i := range h.Credentials {
		s := &h.Credentials[i]
		// ReturnedAs is empty for all credentials that have not returned, so an empty name would match those.
		if s.ReturnedAs == name && name != "" && !s.Reinstated {
			s.Reinstated = true
			found = true
		}
	}
	return found
}

// Reinstate makes the node of a data directory accept credentials that its settings have, but that it refuses. Other
// secrets of these names stay revoked. The node notices it at its next reload or start. It returns not_found, and
// changes nothing, if the node does not refuse one of the names.
func Reinstate(dir string, names ...string) error {
	const op = "reinstate"
	h, err := readHistory(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !h.reinstate(name) {
			return model.Errorf(model.CodeNotFound, op, "the node of %s does not refuse a token or key %q; check the "+
				"name and --data-dir. The node must first have read the settings that have it again", dir, name)
		}
	}
	if err := h.write(dir); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}
