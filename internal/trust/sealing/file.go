package sealing

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"tiercel/cluster/model"
)

// FileName is the file in the data directory that has the keys which no keyring wraps. Each line is an id and a key.
const FileName = "sealing.keys"

type keySet map[uint64]key

// keyFile is the content of the file. A key is durable before it is visible.
type keyFile struct {
	dir     string
	writing sync.Mutex
	keys    atomic.Pointer[keySet]
}

// readFile returns the intact keys of a data directory, and the number of damaged lines.
func readFile(dir string) (keys keySet, damaged int, err error) {
	text, err := os.ReadFile(filepath.Join(dir, FileName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, 0, model.Errorf(model.CodeUnavailable, "read the sealing keys", "%w", err)
	}
	keys = keySet{}
	for line := range strings.Lines(string(text)) {
		var id uint64
		var secret []byte
		// The id is derived from the key, and so also serves as its checksum.
		if _, err := fmt.Sscanf(line, "%x %x", &id, &secret); err != nil || len(secret) != len(key{}) ||
			key(secret).id() != id {
			damaged++
			continue
		}
		keys[id] = key(secret)
	}
	return keys, damaged, nil
}

// CheckFile returns an error if the file is damaged, or open to other users. It need not exist.
func CheckFile(dir string) error {
	_, damaged, err := readFile(dir)
	if damaged > 0 {
		return fmt.Errorf("%d of its keys are damaged; the node fetches them again if another node has them", damaged)
	}
	if info, err := os.Stat(filepath.Join(dir, FileName)); err == nil && info.Mode().Perm()&0o007 != 0 {
		return fmt.Errorf("others on this machine have access to it (%#o); chmod 600 it", info.Mode().Perm())
	}
	return err
}

func (f *keyFile) all() keySet { return *f.keys.Load() }

func (f *keyFile) add(k key) error { return f.update(func(keys keySet) { keys[k.id()] = k }) }

func (f *keyFile) remove(id uint64) error { return f.update(func(keys keySet) { delete(keys, id) }) }

func (f *keyFile) update(change func(keySet)) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	keys := maps.Clone(f.all())
	change(keys)
	if maps.Equal(keys, f.all()) {
		return nil
	}
	err := f.replace(keys)
	if err == nil {
		err = syncPath(f.dir)
	}
	if err != nil {
		return model.Errorf(model.CodeUnavailable, "store the sealing keys", "%w", err)
	}
	f.keys.Store(&keys)
	return nil
}

// replace writes through tmp/, which each start empties, so that a crash leaves no second copy.
func (f *keyFile) replace(keys keySet) error {
	path := filepath.Join(f.dir, FileName)
	temporary := filepath.Join(f.dir, "tmp", FileName)
	// No key is left in clear, as when a keyring has wrapped them all. Unlike Remove, RemoveAll accepts a missing file.
	if len(keys) == 0 {
		return os.RemoveAll(path)
	}
	var text []byte
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		text = fmt.Appendf(text, "%016x %x\n", id, keys[id])
	}
	if err := errors.Join(os.WriteFile(temporary, text, 0o600), syncPath(temporary)); err != nil {
		return errors.Join(err, os.RemoveAll(temporary))
	}
	return os.Rename(temporary, path)
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
