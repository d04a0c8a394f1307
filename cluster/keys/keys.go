package keys

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxVersions limits the versions of all keys in the cluster row, which every announcement of the master carries.
const MaxVersions = 256

// ValidName reports whether a name has 1 to 64 letters, digits, "_", "." or "-".
func ValidName(name string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
	return name != "" && len(name) <= 64 && strings.Trim(name, allowed) == ""
}

// Find returns the version with a fingerprint, or nil.
func Find(versions []*messages.KeyVersion, id model.KeyID) *messages.KeyVersion {
	for _, v := range versions {
		if v.Id == uint64(id) {
			return v
		}
	}
	return nil
}

// Active returns the highest version of a key that is not retired, or nil. An empty name is the default key.
func Active(versions []*messages.KeyVersion, name string) (active *messages.KeyVersion) {
	name = cmp.Or(name, model.DefaultKeyName)
	for _, v := range versions {
		if v.Name == name && v.RetiredAt == 0 && v.Version > active.GetVersion() {
			active = v
		}
	}
	return active
}

// State says what the cluster needs a version for.
type State string

// The states, in the order in which a version passes them.
const (
	StateActive    State = "active"     // it encrypts new content
	StateReplaced  State = "replaced"   // live content or writes in flight may use it
	StateInBackups State = "in_backups" // it is retired, but a restorable backup may need it
	StateRetired   State = "retired"    // it may leave the keyrings
	StateUnknown   State = "unknown"    // content uses it, but a recovered catalog does not have its name
)

// Use is a version with its state and the live content that it encrypts.
type Use struct {
	*messages.KeyVersion
	State        State
	ContentBytes int64
	Backups      []*messages.BackupPin // with StateInBackups
}

// Account divides the live content of clients by its keys.
type Account struct {
	Versions                           []Use // by name and version
	UnencryptedBytes, CustomerKeyBytes int64
}

// AccountOf returns the account of a cluster.
func AccountOf(status *messages.ClusterStatusReply) Account {
	cluster := status.GetCluster()
	bytes := make(map[model.KeyID]int64)
	var uses []Use
	for _, k := range status.GetVolumeTotals().GetByKey() {
		id := model.KeyID(k.Key)
		bytes[id] = k.ContentBytes
		// The two lowest ids are no versions: 0 is unencrypted content, and CustomerKeyID all keys that clients send.
		if id > model.CustomerKeyID && Find(cluster.GetKeys(), id) == nil {
			uses = append(uses, Use{&messages.KeyVersion{Id: k.Key}, StateUnknown, k.ContentBytes, nil})
		}
	}
	for _, v := range cluster.GetKeys() {
		u := Use{KeyVersion: v, State: StateRetired, ContentBytes: bytes[model.KeyID(v.Id)]}
		switch {
		case Active(cluster.Keys, v.Name) == v:
			u.State = StateActive
		case v.RetiredAt == 0 || u.ContentBytes > 0: // a recovery can bring content of a retired version back
			u.State = StateReplaced
		default:
			// A backup with content has records of this version. A pinned backup from before the retirement may have
			// some; the id of its pin and RetiredAt are both log indexes.
			if v.SavedIn != "" {
				u.State = StateInBackups
			}
			for _, pin := range cluster.Pins {
				if pin.Id < v.RetiredAt {
					u.State = StateInBackups
					u.Backups = append(u.Backups, pin)
				}
			}
		}
		uses = append(uses, u)
	}
	slices.SortStableFunc(uses, func(a, b Use) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Version, b.Version))
	})
	return Account{uses, bytes[0], bytes[model.CustomerKeyID]}
}

// Target is how a record should be encoded.
type Target struct {
	Key      *messages.KeyVersion // nil: not encrypted
	Compress bool
}

// TargetOf returns how a rewrite encodes a record under a rule, which may be nil, and whether that may change the
// record. An encrypted record keeps the name of its key. A rewrite never decrypts or decompresses.
func TargetOf(versions []*messages.KeyVersion, rule *messages.EncodingRule, e *messages.Extent) (t Target, due bool) {
	id := e.Encoding.Model().Key
	// No flag records compression. A compressed record whose encryption has used up the gain looks uncompressed.
	compressed := e.BodyBytes < e.ContentBytes()
	switch {
	// The cluster does not have a customer's key, and so cannot decode the record.
	case id == model.CustomerKeyID || e.ContentBytes() == 0:
		return t, false
	// The record is encrypted. If its key is unknown or has no active version, it gets the default key, and failing
	// that keeps its version.
	case id != 0:
		t.Key = cmp.Or(Active(versions, Find(versions, id).GetName()), Active(versions, ""),
			&messages.KeyVersion{Id: uint64(id)})
	case rule.GetEncrypt():
		t.Key = Active(versions, rule.KeyName)
	}
	t.Compress = compressed || rule.GetCompress()
	return t, t.Key.GetId() != uint64(id) || t.Compress != compressed
}

// EncryptionWith returns how clients see a file that a key encrypts.
func EncryptionWith(name string) *messages.Encryption {
	if name == "" || name == model.DefaultKeyName {
		return &messages.Encryption{Mode: uint32(model.WithDefaultKey)}
	}
	return &messages.Encryption{Mode: uint32(model.WithNamedKey), KeyName: name}
}
