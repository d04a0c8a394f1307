package tokens

import (
	"bytes"
	"errors"
	"os"
	"slices"

	"go.yaml.in/yaml/v3"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/atomicfile"
)

// Add appends a token to a file, creating the file if needed. Existing entries and comments are kept. The result is
// checked before it is written.
func Add(path string, e access.Entry) error {
	return add(path, "token", e.Name, line{credentialOf(e), e.Hash.String()})
}

// AddKey appends an S3 key to a file, creating the file if needed. Afterwards only its owner can read the file.
func AddKey(path string, k access.Key) error {
	return add(path, "key", k.Name, keyLine{credentialOf(k.Entry), k.Access, k.Secret})
}

// Command returns the command that edits the entries of a kind, "token" or "key", in a token file.
func Command(kind string) string {
	if kind == "key" {
		return "tiercel security token-file key"
	}
	return "tiercel security token-file"
}

// add appends an item to the list of its kind: "token" or "key".
func add(path, kind, name string, item any) error {
	op := "add a " + kind
	return edit(op, path, kind+"s", true, func(list *yaml.Node) error {
		if named(list, name) >= 0 {
			return model.Errorf(model.CodeConflict, op,
				"%s has a %s %q already; give the new one another name, or replace it: "+
					"'%[4]s revoke %[3]s --file %[1]s', then this again", path, kind, name, Command(kind))
		}
		var made yaml.Node
		if err := made.Encode(item); err != nil {
			return err
		}
		list.Style = 0 // turn [] into a block list
		list.Content = append(list.Content, &made)
		return nil
	})
}

// Remove deletes the named token, or returns not_found.
func Remove(path, name string) error { return remove(path, "token", name) }

// RemoveKey deletes the named key, or returns not_found.
func RemoveKey(path, name string) error { return remove(path, "key", name) }

func remove(path, kind, name string) error {
	op := "revoke a " + kind
	err := edit(op, path, kind+"s", false, func(list *yaml.Node) error {
		if i := named(list, name); i >= 0 {
			list.Content = append(list.Content[:i:i], list.Content[i+1:]...)
			return nil
		}
		return model.Errorf(model.CodeNotFound, op,
			"there is no %s %q in %s; '%[4]s ls --file %[3]s' shows them", kind, name, path, Command(kind))
	})
	// The entry or the whole file is missing. The user may mean a credential of the cluster, which would stay valid.
	if e, ok := errors.AsType[*model.Error](err); ok && (e.Code == model.CodeNotFound || errors.Is(e, os.ErrNotExist)) {
		return model.Errorf(e.Code, op,
			"%s. Nothing was revoked; if the cluster stores it, use 'tiercel access %s revoke %s'", e.Message, kind,
			name)
	}
	return err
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
	target, unlock, err := atomicfile.Lock(path)
	if err != nil {
		return model.Errorf(model.CodeUnavailable, op, "%s cannot be locked against other edits: %w", path, err)
	}
	defer unlock()
	return editLocked(op, target, section, create, change)
}

func editLocked(op, path, section string, create bool, change func(list *yaml.Node) error) error {
	text, err := os.ReadFile(path)
	mode := os.FileMode(0o600)
	switch {
	case errors.Is(err, os.ErrNotExist) && create:
		text = []byte("# Bearer tokens of Tiercel, by their hashes: see 'tiercel security token-file --help'.\n" +
			"tokens: []\n")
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
	// The file is edited as a tree of nodes, which keeps its comments.
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return model.Errorf(model.CodeInvalidArgument, op, "%s is not valid YAML: %w", path, err)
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
	table, problems := parse(out.Bytes())
	if len(problems) > 0 {
		return model.Errorf(model.CodeInvalidArgument, op, "%w", &Problems{path, problems})
	}
	// Unlike tokens, S3 keys are stored in clear, and Read rejects such a file if others can read it.
	if len(table.Keys()) > 0 {
		mode &= 0o700
	}
	if err := atomicfile.Replace(path, out.Bytes(), mode); err != nil {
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
