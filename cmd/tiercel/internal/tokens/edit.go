package tokens

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
)

// Add appends a token to a file, creating the file if needed. Existing entries and comments are kept. The result is
// checked before it is written.
func Add(path string, e access.Entry) error {
	const op = "add a token"
	l := line{Name: e.Name, Role: e.Role, Tenant: e.Tenant, Cluster: e.Cluster, SHA256: e.Hash.String()}
	if !e.Expires.IsZero() {
		l.Expires = e.Expires.UTC().Format(time.RFC3339)
	}
	return edit(op, path, "tokens", true, func(list *yaml.Node) error {
		if named(list, e.Name) >= 0 {
			return model.Errorf(model.CodeConflict, op,
				"%s has a token %q already; give the new one another name, or replace it: "+
					"'tiercel token revoke %s --file %s', then this again", path, e.Name, e.Name, path)
		}
		var made yaml.Node
		if err := made.Encode(l); err != nil {
			return err
		}
		list.Style = 0 // turn [] into a block list
		list.Content = append(list.Content, &made)
		return nil
	})
}

// Remove deletes the named token, or returns not_found.
func Remove(path, name string) error {
	const op = "revoke a token"
	return edit(op, path, "tokens", false, func(list *yaml.Node) error {
		if i := named(list, name); i >= 0 {
			list.Content = append(list.Content[:i:i], list.Content[i+1:]...)
			return nil
		}
		return model.Errorf(model.CodeNotFound, op,
			"there is no token %q in %s; 'tiercel token list --file %s' shows them", name, path, path)
	})
}

// AddKey appends an S3 key to a file, creating the file if needed. Afterwards only its owner can read the file.
func AddKey(path string, k access.Key) error {
	const op = "add a key"
	l := keyLine{
		Name: k.Name, Role: k.Role, Tenant: k.Tenant, Cluster: k.Cluster, AccessKey: k.Access, SecretKey: k.Secret,
	}
	if !k.Expires.IsZero() {
		l.Expires = k.Expires.UTC().Format(time.RFC3339)
	}
	return edit(op, path, "keys", true, func(list *yaml.Node) error {
		if named(list, k.Name) >= 0 {
			return model.Errorf(model.CodeConflict, op,
				"%s has a key %q already; give the new one another name, or replace it: "+
					"'tiercel key revoke %s --file %s', then this again", path, k.Name, k.Name, path)
		}
		var made yaml.Node
		if err := made.Encode(l); err != nil {
			return err
		}
		list.Style = 0
		list.Content = append(list.Content, &made)
		return nil
	})
}

// RemoveKey deletes the named key, or returns not_found.
func RemoveKey(path, name string) error {
	const op = "revoke a key"
	return edit(op, path, "keys", false, func(list *yaml.Node) error {
		if i := named(list, name); i >= 0 {
			list.Content = append(list.Content[:i:i], list.Content[i+1:]...)
			return nil
		}
		return model.Errorf(model.CodeNotFound, op,
			"there is no key %q in %s; 'tiercel key list --file %s' shows them", name, path, path)
	})
}

// named returns the index of the named token or key, or -1.
func named(list *yaml.Node, name string) int {
	return slices.IndexFunc(list.Content, func(item *yaml.Node) bool {
		var l struct {
			Name string `yaml:"name"`
		}
		return item.Decode(&l) == nil && l.Name == name
	})
}

// edit changes one list of a file, which must be valid before and after. It holds a lock, because a lost concurrent
// edit could bring a revoked token back. It follows symbolic links.
func edit(op, path, section string, create bool, change func(list *yaml.Node) error) error {
	path, err := behind(path)
	if err != nil {
		return model.Errorf(model.CodeUnavailable, op, "the token file cannot be found: %w", err)
	}
	unlock, err := lock(path)
	if err != nil {
		return model.Errorf(model.CodeUnavailable, op, "%s cannot be locked against other edits: %w", path, err)
	}
	defer unlock()
	return editLocked(op, path, section, create, change)
}

func editLocked(op, path, section string, create bool, change func(list *yaml.Node) error) error {
	text, err := os.ReadFile(path)
	mode := os.FileMode(0o600)
	switch {
	case errors.Is(err, os.ErrNotExist) && create:
		text = []byte("# Bearer tokens of Tiercel, by their hashes: see 'tiercel token --help'.\ntokens: []\n")
	case err != nil:
		return model.Errorf(model.CodeUnavailable, op, "the token file cannot be read: %w", err)
	default:
		if _, err := Read(path); err != nil {
			return model.Errorf(model.CodeInvalidArgument, op,
				"the file must be corrected before it can be changed: %w", err)
		}
		if info, err := os.Stat(path); err == nil {
			mode = info.Mode().Perm()
		}
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return model.Errorf(model.CodeInvalidArgument, op, "%s is no YAML: %w", path, err)
	}
	list := listOf(&doc, section)
	if list == nil {
		return model.Errorf(model.CodeInvalidArgument, op,
			"%s has no list \"tokens\"; begin it with \"tokens: []\"", path)
	}
	if err := change(list); err != nil {
		return err
	}
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	if err := errors.Join(enc.Encode(&doc), enc.Close()); err != nil {
		return model.Errorf(model.CodeInternal, op, "the file cannot be encoded: %w", err)
	}
	table, problems := decode(out.Bytes())
	if len(problems) > 0 {
		return model.Errorf(model.CodeInvalidArgument, op, "%w", &Problems{path, problems})
	}
	if len(table.Keys()) > 0 {
		mode &= 0o700
	}
	if err := replace(path, out.Bytes(), mode); err != nil {
		return model.Errorf(model.CodeUnavailable, op, "%s cannot be written: %w", path, err)
	}
	return nil
}

// listOf returns the sequence of the section "tokens" or "keys", or nil. It creates a missing "keys" section.
func listOf(doc *yaml.Node, section string) *yaml.Node {
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return nil
	}
	root := doc.Content[0]
	for i := 0; i+1 < len(root.Content); i += 2 {
		if root.Content[i].Value == section && root.Content[i+1].Kind == yaml.SequenceNode {
			return root.Content[i+1]
		}
	}
	if section != "keys" {
		return nil
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
	root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: section}, list)
	return list
}

// replace swaps a file for another in one step: a server reads the old or the new one.
func replace(path string, text []byte, mode os.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".new-*")
	if err != nil {
		return err
	}
	err = errors.Join(keepOwner(f, path), f.Chmod(mode))
	if err == nil {
		_, err = f.Write(text)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return syncDir(filepath.Dir(path))
}

// keepOwner gives f the owner and group of the file that it replaces. Otherwise a node that runs as its own user
// could not read the file after root has edited it, and would go on accepting a revoked token.
func keepOwner(f *os.File, replaced string) error {
	var old unix.Stat_t
	switch err := unix.Stat(replaced, &old); {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	err := f.Chown(int(old.Uid), int(old.Gid))
	groupCanRead := old.Mode&0o040 != 0
	if err != nil && (int(old.Uid) != os.Geteuid() || groupCanRead) {
		return fmt.Errorf("it would lose its owner or group; edit it as root: %w", err)
	}
	return nil
}

// syncDir makes the new name durable: a token that was revoked stays so after a crash.
func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
