package authority

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"tiercel/cluster/model"
	"tiercel/internal/atomicfile"
	"tiercel/internal/trust/sealing"
	"tiercel/messages/decode"
	"tiercel/store/datadir"
)

// Files in the data directory. The node reads only StateFile, so one rename changes all that it depends on.
const (
	StateFile   = datadir.CertificateFile
	CommandFile = "tls/join-command"
)

// state is the content of StateFile. Certificates and keys are DER.
type state struct {
	secrets
	// Wrapped replaces secrets in the file of a node with a keyring. It has one copy for each recent version of the
	// default key, so the node starts as long as any of them is left.
	Wrapped [][]byte `json:"wrapped,omitempty"`

	Chain [][]byte `json:"chain"` // the node's certificate, then the cross-signed authorities
	Roots [][]byte `json:"roots"` // newest first
	// Withdrawn has the fingerprints of former roots. The node never trusts them again, even if its catalog does.
	Withdrawn []string `json:"withdrawn,omitempty"`
	Names     []string `json:"names"` // with which the node has signed its certificate; none if a peer has
	// Rows is an AccessPage with the authorities and the sealing keys, for a renewal without the cluster.
	Rows     []byte `json:"rows"`
	Redeemed []byte `json:"redeemed"` // hash of the last join token that this node has used
}

// secrets is the part of a state with which its holder can act as a node.
type secrets struct {
	Key     []byte `json:"key,omitempty"`
	Offered string `json:"offered,omitempty"` // the cluster's first join token, while it is valid
}

const (
	wrapPurpose = "node secrets"
	maxWrappers = 8
)

// encode returns the content of StateFile.
func (s *state) encode(wrappers []model.Key) ([]byte, error) {
	plain, err := json.Marshal(s.secrets)
	if err != nil {
		return nil, err
	}
	stored := *s
	for _, key := range wrappers[:min(len(wrappers), maxWrappers)] {
		// Only this loop removes the plain secrets, so a node without a keyring stores them as they are.
		stored.secrets = secrets{}
		stored.Wrapped = append(stored.Wrapped, sealing.Wrap(key, wrapPurpose, plain))
	}
	return json.MarshalIndent(stored, "", " ")
}

// unwrap decrypts the secrets of a state that was read, if they are encrypted.
func (s *state) unwrap(wrappers []model.Key) error {
	if len(s.Wrapped) == 0 {
		return nil
	}
	for _, wrapped := range s.Wrapped {
		for _, key := range wrappers {
			if plain, err := sealing.Unwrap(key, wrapPurpose, wrapped); err == nil {
				s.Wrapped = nil
				return decode.Large.JSON(plain, &s.secrets)
			}
		}
	}
	return fmt.Errorf("the key of this node is encrypted; give it --keyring with the default key that it last had. "+
		"If that is lost, delete %s. If the cluster has other nodes, then %s", StateFile, rejoinAdvice)
}

// parse returns the node's key pair and the authorities.
func (s *state) parse() (cert tls.Certificate, roots []*x509.Certificate, err error) {
	if cert, err = tls.X509KeyPair(toPEM("CERTIFICATE", s.Chain...), toPEM("EC PRIVATE KEY", s.Key)); err == nil {
		roots, err = x509.ParseCertificates(slices.Concat(s.Roots...))
	}
	return cert, roots, err
}

// leaf returns the node's certificate, or an empty one.
func (s *state) leaf() *x509.Certificate {
	if len(s.Chain) == 0 {
		return &x509.Certificate{}
	}
	return parsed(s.Chain[0])
}

// parsed returns a certificate, or an empty one, which nothing accepts.
func parsed(der []byte) *x509.Certificate {
	if c, err := x509.ParseCertificate(der); err == nil {
		return c
	}
	return &x509.Certificate{}
}

func toPEM(kind string, blocks ...[]byte) (text []byte) {
	for _, der := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
	}
	return text
}

// readState returns an empty state if there is no file.
func readState(dataDir string) (s state, err error) {
	text, err := os.ReadFile(filepath.Join(dataDir, StateFile))
	if errors.Is(err, os.ErrNotExist) {
		return s, nil
	} else if err != nil {
		return s, err
	}
	// If the key is wrapped, only the certificates can be checked here.
	if err = decode.Large.JSON(text, &s); err == nil && len(s.Wrapped) == 0 {
		_, _, err = s.parse()
	} else if err == nil {
		_, err = x509.ParseCertificates(slices.Concat(slices.Concat(s.Chain, s.Roots)...))
	}
	if err != nil {
		return s, fmt.Errorf("%s is damaged (%w); delete it. If the cluster has other nodes, %s", StateFile, err,
			rejoinAdvice)
	}
	return s, nil
}

// CheckFile returns an error if StateFile is damaged, or open to other users. It need not exist.
func CheckFile(dataDir string) error {
	if info, err := os.Stat(filepath.Join(dataDir, StateFile)); err == nil && info.Mode().Perm()&0o007 != 0 {
		return fmt.Errorf("others on this machine have access to %s; chmod 600 it", StateFile)
	}
	_, err := readState(dataDir)
	return err
}

// mark makes a data directory secure for all later starts.
func mark(dataDir string) error {
	// The directory comes first, so that the write of the mark makes it durable.
	if err := os.MkdirAll(filepath.Dir(filepath.Join(dataDir, StateFile)), 0o755); err != nil {
		return err
	}
	return update(filepath.Join(dataDir, datadir.SecureFile), nil, 0o644)
}

func (n *Node) path(name string) string { return filepath.Join(n.cfg.DataDir, name) }

func (n *Node) save(s state) error {
	text, err := s.encode(n.cfg.Wrappers())
	if err := errors.Join(err, mark(n.cfg.DataDir)); err != nil {
		return err
	}
	// offerToken saves a state without roots, which must not empty the CA file.
	if len(s.Roots) > 0 {
		err = update(n.cfg.CAFile, toPEM("CERTIFICATE", s.Roots...), 0o644)
	}
	return errors.Join(err, update(n.path(StateFile), text, 0o600))
}

// update writes a file unless it has that content.
func update(path string, text []byte, mode os.FileMode) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return atomicfile.Replace(path, text, mode)
}
