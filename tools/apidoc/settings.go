package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/settings"
)

// configObject returns the API object of the cluster's configuration: its settings, nested by key, and two other fields
// whose schemas come from doc.
func configObject(doc []byte, list []settings.Setting) (*object, error) {
	from, to, err := findSchema(doc, "Config")
	if err != nil {
		return nil, err
	}
	var old struct {
		Properties map[string]json.RawMessage `json:"properties"`
	}
	if err := json.Unmarshal(doc[from:to], &old); err != nil {
		return nil, fmt.Errorf("the schema Config of %s: %w", document, err)
	}
	config := &object{name: "Config", about: "is the configuration of the cluster.", fields: []field{
		{name: "version", goType: "uint64", about: "Version is the log index of the last change.",
			schema: old.Properties["version"]},
		{
			name: "without_effect", goType: "[]IdleSetting", absent: true, schema: old.Properties["without_effect"],
			about: "WithoutEffect are settings that are on and do nothing at the licence level in force.",
		},
	}}
	for _, s := range list {
		at := config
		names := strings.Split(s.Key, ".")
		last := len(names) - 1
		for i, name := range names[:last] {
			at = at.child(name, strings.Join(names[:i+1], "."))
		}
		f := settingField(s)
		f.name = names[last]
		at.fields = append(at.fields, f)
	}
	return config, nil
}

// child returns the object of the settings below a name, and adds it if it is new. key is its full dotted path.
func (o *object) child(name, key string) *object {
	if at := slices.IndexFunc(o.fields, func(f field) bool { return f.name == name }); at >= 0 {
		return o.fields[at].object
	}
	child := &object{name: o.name + goName(name), about: "has the settings below " + key + "."}
	o.fields = append(o.fields, field{name: name, goType: child.name, object: child})
	return child
}

func settingField(s settings.Setting) field {
	type schema struct {
		Type             string   `json:"type"`
		Minimum          *float64 `json:"minimum,omitempty"`
		ExclusiveMinimum *float64 `json:"exclusiveMinimum,omitempty"`
		Maximum          *float64 `json:"maximum,omitempty"`
		Description      string   `json:"description"`
	}
	// A setting that is neither a whole number nor a share (from 0 to 1) is true or false.
	goType := "bool"
	out := schema{Type: "boolean", Description: s.About}
	switch s.Kind {
	case settings.Whole:
		goType = "int64"
		out.Type = "integer"
		out.Minimum = new(0.0)
	case settings.Share:
		goType = "float64"
		out.Type = "number"
		out.Minimum = new(0.0)
		out.Maximum = new(1.0)
		if s.AboveZero {
			out.ExclusiveMinimum = out.Minimum
			out.Minimum = nil
		}
	}
	return field{about: s.About, goType: goType, schema: encode(out)}
}
