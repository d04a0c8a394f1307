package localnode

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/atomicfile"
	"tiercel/internal/platform"
)

// FileName is the name of the file in the data directory.
const FileName = "local.yaml"

// Node is the content of the file.
type Node struct {
	Server     string `yaml:"server"`     // the URL for this machine
	Advertised string `yaml:"advertised"` // the URL for other machines
	CA         string `yaml:"tls-ca"`     // empty: the node has no CA file
	Token      string `yaml:"token,omitempty"`
	Socket     string `yaml:"token-socket,omitempty"` // in the file instead of Token; see Listen

	listener *net.UnixListener // of Socket
	locked   *os.File          // the published file; its lock shows that a running process has written it
}

// admin has a reserved name, so no other principal can be mistaken for it.
var admin = model.Principal{Name: "node", Role: model.RoleAdmin, Source: model.SourceNode, Credential: "local"}

// Publish gives n a new token, and writes n into a data directory.
func (n *Node) Publish(dir string) (err error) {
	if n.Token, err = access.NewSecret(rand.Reader); err != nil {
		return err
	}
	if n.CA != "" {
		if n.CA, err = filepath.Abs(n.CA); err != nil {
			return err
		}
	}
	return atomicfile.Write(filepath.Join(dir, FileName), func(f *os.File) error {
		stored := *n
		if n.Socket != "" {
			stored.Token = ""
		}
		text, err := yaml.Marshal(stored)
		if err == nil {
			_, err = f.Write(text)
		}
		if err == nil {
			// Lock the file before it gets its name, so that no reader finds it unlocked. The lock needs a second
			// descriptor, which stays open after the write.
			n.locked, err = os.OpenFile(f.Name(), os.O_RDWR, 0)
		}
		if err == nil {
			err = platform.Lock(n.locked)
		}
		return err
	})
}

// Unlock marks a published node as stopped.
func (n *Node) Unlock() { _ = n.locked.Close() } // nothing was written through it

// Identify is the identity.Bearer of a published node. Package httpapi checks that the caller is on this machine.
func (n *Node) Identify(secret string, _ time.Time) (who *model.Principal, _ error) {
	if subtle.ConstantTimeCompare([]byte(secret), []byte(n.Token)) == 1 {
		who = &admin
	}
	return who, nil
}

// Remove deletes the file of a data directory, if there is one.
func Remove(dir string) error {
	if err := os.Remove(filepath.Join(dir, FileName)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
