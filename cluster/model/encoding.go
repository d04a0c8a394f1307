package model

import (
	"context"
	"fmt"
)

// MaxBodyBytes limits the stored body of a record: MaxExtentBytes of content, and the overhead of its encoding.
const MaxBodyBytes = MaxExtentBytes + 4<<10

// Values of DetailReason in errors about encoding rules.
const (
	ReasonRulesChanged = "rules_changed" // conflict: a write has applied outdated rules
	ReasonTooFewHosts  = "too_few_hosts" // a scheme has more fragments than the cluster has hosts
	ReasonWeakScheme   = "weak_scheme"   // a scheme survives fewer lost hosts than its tier
)

// Limits of a Scheme.
const (
	MinDataFragments   = 2
	MaxDataFragments   = 12
	MaxParityFragments = 4
	MaxFragments       = MaxDataFragments + MaxParityFragments
)

// Scheme is a Reed-Solomon code with k data and m parity fragments, written "k+m". Any k fragments restore a record.
// Bits 0-3 hold m, bits 4-7 hold PerHost minus 1, and the higher bits hold k.
type Scheme uint32

// Replicated is the Scheme of a volume whose members are full copies.
const Replicated Scheme = 0

// SchemeOf returns the scheme data+parity. Both must be below 16.
func SchemeOf(data, parity int) Scheme { return Scheme(data<<8 | parity) }

// ParseScheme parses a text such as "4+2". It returns invalid_argument unless the scheme is Valid.
func ParseScheme(text string) (Scheme, error) {
	var data, parity uint8
	_, err := fmt.Sscanf(text, "%d+%d", &data, &parity)
	// The comparison with text rejects what Sscanf tolerates, such as trailing characters, and a parity that overflows
	// into the bits of PerHost.
	if s := SchemeOf(int(data), int(parity)); err == nil && s.Valid() && s.String() == text {
		return s, nil
	}
	return 0, Errorf(CodeInvalidArgument, "parse scheme",
		"%.20q is not an erasure scheme; use %d to %d data and 1 to %d parity fragments, such as 4+2",
		text, MinDataFragments, MaxDataFragments, MaxParityFragments)
}

// Coded reports whether s is not Replicated.
func (s Scheme) Coded() bool { return s != Replicated }

// Data returns how many distinct fragments a read needs. That is 1 for Replicated.
func (s Scheme) Data() int { return max(1, int(s>>8)) }

// Parity returns how many fragments may be lost.
func (s Scheme) Parity() int { return int(s & 0x0f) }

// PerHost returns how many members of a volume may share a host, each on its own disk.
func (s Scheme) PerHost() int { return 1 + int(s>>4&0x0f) }

// WithPerHost returns s with up to n fragments on each host. It returns invalid_argument unless the result survives
// the loss of a host.
func (s Scheme) WithPerHost(n int) (Scheme, error) {
	if n < 1 || n > s.Parity() {
		return 0, Errorf(CodeInvalidArgument, "parse scheme",
			"per_host needs an erasure scheme, and must be between 1 and its number of parity fragments (%d), "+
				"so that files survive the loss of a host", s.Parity())
	}
	return s&^0xf0 | Scheme(n-1)<<4, nil
}

// Hosts returns the least number of hosts that can hold all fragments.
func (s Scheme) Hosts() int { return (s.Fragments() + s.PerHost() - 1) / s.PerHost() }

// Label is like String, but mentions PerHost if that is above 1.
func (s Scheme) Label() string {
	if s.PerHost() == 1 {
		return s.String()
	}
	return fmt.Sprintf("%v (%d per host)", s, s.PerHost())
}

// Fragments returns the number of distinct fragments. That is 1 for Replicated.
func (s Scheme) Fragments() int { return s.Data() + s.Parity() }

// Valid reports whether s is a code within the limits. It is false for Replicated.
func (s Scheme) Valid() bool {
	return s.Data() >= MinDataFragments && s.Data() <= MaxDataFragments && s.Parity() >= 1 &&
		s.Parity() <= MaxParityFragments && s.PerHost() <= s.Parity()
}

// MemberBytes returns how many bytes of a body each member stores.
func (s Scheme) MemberBytes(body uint64) uint64 {
	return (body + uint64(s.Data()) - 1) / uint64(s.Data())
}

// String returns "k+m", or "" for Replicated.
func (s Scheme) String() string {
	if !s.Coded() {
		return ""
	}
	return fmt.Sprintf("%d+%d", s.Data(), s.Parity())
}

// Fragment says which part of each record a member of a volume stores. The zero value is a full copy.
type Fragment struct {
	Scheme Scheme
	Index  int // the data fragments come first
}

// Valid reports whether f is a full copy or a fragment of a valid scheme.
func (f Fragment) Valid() bool {
	return f == Fragment{} || (f.Scheme.Valid() && f.Index >= 0 && f.Index < f.Scheme.Fragments())
}

// Encoding describes a body that is compressed or encrypted. The zero value means that the body is the content.
type Encoding struct {
	ContentBytes uint32 // at least 1
	CRC          uint32 // CRC-32C of the content
	Key          KeyID
}

// KeyID is the fingerprint of one version of a key. 0 means no key.
type KeyID uint64

// CustomerKeyID stands for any key that a client sends with its requests.
const CustomerKeyID KeyID = 1

// String returns the fingerprint as users see it.
func (id KeyID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// DefaultKeyName names the key that is used unless a rule or a request names another one.
const DefaultKeyName = "default"

// The values of DetailReason that concern keys.
const (
	ReasonKeyMissing         = "key_missing"         // unavailable: this node lacks the key
	ReasonNoKey              = "no_key"              // invalid_argument: there is no such key for this tenant
	ReasonEncryptionRequired = "encryption_required" // a rule forbids unencrypted content
)

// Key is an AES-256 key. The secret is behind a pointer, so that printing a Key does not reveal it.
type Key struct {
	ID     KeyID
	Secret *[32]byte
}

// Keys is the keyring of a node. Its errors never have CodeCorrupt: a missing key says nothing about the content.
type Keys interface {
	// Active returns the version of a key that encrypts a tenant's new content. An empty name is the default key.
	Active(ctx context.Context, tenant, name string) (Key, error)
	// ByID returns a key to decrypt with, or unavailable if this node lacks it.
	ByID(id KeyID) (Key, error)
}

// EncryptionMode says where the key of a file comes from.
type EncryptionMode uint32

// The modes, with their names in S3.
const (
	NotEncrypted    EncryptionMode = iota
	WithDefaultKey                 // SSE-S3
	WithNamedKey                   // SSE-KMS
	WithCustomerKey                // SSE-C
)

// Encryption is how a client wants a file to be encrypted.
type Encryption struct {
	Mode        EncryptionMode
	KeyName     string    // with WithNamedKey
	CustomerKey *[32]byte // with WithCustomerKey
	Verifier    []byte    // of CustomerKey; it is stored with the file
}

type customerKey struct{}

// ReadingWith returns a context whose reads decrypt with a customer's key.
func ReadingWith(ctx context.Context, key *[32]byte) context.Context {
	return context.WithValue(ctx, customerKey{}, key)
}

// CustomerKeyOf returns the key of ReadingWith, or nil.
func CustomerKeyOf(ctx context.Context) *[32]byte {
	key, _ := ctx.Value(customerKey{}).(*[32]byte)
	return key
}
