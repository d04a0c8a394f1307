package keyring

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/internal/platform"
)

// Limits of a keyring.
const (
	MaxBytes    = 1 << 20
	maxVersions = 4096
)

// Version is one version of a key.
type Version struct {
	Name    string
	Number  uint32
	Tenants []string // that may use a named key; "*" stands for all. The list of the highest version applies
	model.Key
}

// Ring is the content of a keyring.
type Ring []Version

// Newest returns the highest version of a key. Its Number is 0 if there is none.
func (r Ring) Newest(name string) (newest Version) {
	for _, v := range r {
		if v.Name == name && v.Number > newest.Number {
			newest = v
		}
	}
	return newest
}

func (r Ring) byID(id model.KeyID) (model.Key, bool) {
	for i := range r {
		if r[i].ID == id {
			return r[i].Key, true
		}
	}
	return model.Key{}, false
}

func (r Ring) has(name string, number uint32) bool {
	return slices.ContainsFunc(r, func(v Version) bool { return v.Name == name && v.Number == number })
}

func (v Version) allows(tenant string) bool {
	return v.Name == model.DefaultKeyName || slices.Contains(v.Tenants, tenant) || slices.Contains(v.Tenants, "*")
}

// fingerprint identifies a secret without revealing it. Records store it, so it must never change.
// It is never 0 or model.CustomerKeyID, which are reserved.
func fingerprint(secret *[32]byte) model.KeyID {
	mac := hmac.New(sha256.New, secret[:])
	mac.Write([]byte("tiercel key fingerprint"))
	return max(model.KeyID(binary.BigEndian.Uint64(mac.Sum(nil))), model.CustomerKeyID+1)
}

// entry is a Version in YAML.
type entry struct {
	Name    string   `yaml:"name"`
	Version uint32   `yaml:"version"`
	Tenants []string `yaml:"tenants"`
	Secret  string   `yaml:"secret"`
}

var lineNumber = regexp.MustCompile(`line \d+: `)

// Parse reads a keyring: a list in YAML or JSON. Its errors never quote the text.
func Parse(text []byte) (Ring, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("it is larger than %d bytes", MaxBytes)
	}
	var entries []entry
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	switch err := decoder.Decode(&entries); {
	// The parser's error may quote a secret, so only its line number is kept. EOF means an empty text, which the next
	// case reports.
	case err != nil && !errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%sit must be a list of {name, version, tenants, secret}; see "+
			"'tiercel security keyring --help'",
			lineNumber.FindString(err.Error()))
	case len(entries) == 0 || len(entries) > maxVersions:
		return nil, fmt.Errorf("it has %d keys, and must have 1 to %d", len(entries), maxVersions)
	case !errors.Is(decoder.Decode(new(yaml.Node)), io.EOF):
		return nil, errors.New("it must be a single YAML list")
	}
	var ring Ring
	for i, e := range entries {
		v, problem := e.check(ring)
		if problem != "" {
			return nil, fmt.Errorf("entry %d: %s", i+1, problem)
		}
		ring = append(ring, v)
	}
	return ring, nil
}

func (e entry) check(earlier Ring) (v Version, problem string) {
	secret, err := base64.StdEncoding.DecodeString(e.Secret)
	switch {
	case !keys.ValidName(e.Name):
		return v, `the name must have 1 to 64 letters, digits, "_", "." or "-"`
	case e.Version == 0 || earlier.has(e.Name, e.Version):
		return v, "the version must be a number from 1 on that is unique for the name"
	case err != nil || len(secret) != len(v.Secret):
		return v, "the secret must be 32 bytes in base64"
	case e.Name == model.DefaultKeyName && len(e.Tenants) > 0:
		return v, "the default key serves all tenants, and lists none"
	case slices.ContainsFunc(e.Tenants, func(t string) bool { return t != "*" && model.CheckTenant(t) != nil }):
		return v, `each tenant must be a valid name or "*"`
	}
	v = Version{Name: e.Name, Number: e.Version, Tenants: e.Tenants, Key: model.Key{Secret: (*[32]byte)(secret)}}
	v.ID = fingerprint(v.Secret)
	if _, repeated := earlier.byID(v.ID); repeated {
		return v, "an earlier entry has the same secret"
	}
	return v, ""
}

// Append returns the text of a keyring with one more line, which has a new random secret. It changes no other line.
func Append(text []byte, name string, number uint32, tenants []string) ([]byte, Ring, error) {
	var secret [32]byte
	_, _ = rand.Read(secret[:]) // it never fails
	listed := ""
	if len(tenants) > 0 {
		// %q prints ["a" "b"]. The commas make that a YAML list.
		listed = " tenants: " + strings.ReplaceAll(fmt.Sprintf("%q", tenants), `" "`, `", "`) + ","
	}
	text = fmt.Appendf(nil, "%s\n- {name: %q, version: %d,%s secret: %q}\n", bytes.TrimSuffix(text, []byte("\n")),
		name, number, listed, base64.StdEncoding.EncodeToString(secret[:]))
	ring, err := Parse(text)
	return text, ring, err
}

// Run returns the keyring that a shell command prints. It discards the command's standard error, which may have
// secrets. When ctx ends, it kills the command and its children.
func Run(ctx context.Context, command string) (Ring, error) {
	cmd := platform.Shell(ctx, command)
	var out limitedBuffer
	cmd.Stdout = &out
	// A background process of the command may keep the output pipe open, and Run would wait for it without end.
	cmd.WaitDelay = 5 * time.Second
	switch err := cmd.Run(); {
	// Too much output makes the command fail. Parse then reports the real cause.
	case err == nil || len(out) > MaxBytes:
		return Parse(out)
	case ctx.Err() != nil:
		return nil, errors.New("it did not finish in time")
	default:
		return nil, fmt.Errorf("it failed (%w); run it in a shell to see why", err)
	}
}

// limitedBuffer fails once it has more than MaxBytes.
type limitedBuffer []byte

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(*b) > MaxBytes {
		return 0, io.ErrShortBuffer
	}
	*b = append(*b, p...)
	return len(p), nil
}
