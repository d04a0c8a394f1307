package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/format"
	"os"
	"strings"

	"tiercel/cluster/settings"
	"tiercel/messages"
)

// document is the description of the API.
const document = "httpapi/openapi.json"

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "apidoc:", err)
		os.Exit(1)
	}
}

func run() error {
	old, err := os.ReadFile(document)
	if err != nil {
		return fmt.Errorf("run it in the root of the module: %w", err)
	}
	// After an error files is nil, so nothing is written.
	files, err := generate(old, settings.All())
	for name, content := range files {
		err = errors.Join(err, write(name, content))
	}
	return err
}

// write replaces a file if it has another content.
func write(file string, content []byte) error {
	if old, err := os.ReadFile(file); err == nil && bytes.Equal(old, content) {
		return nil
	}
	fmt.Println("wrote", file)
	return os.WriteFile(file, content, 0o644)
}

// generate returns the content of each generated file, by path. doc is the current OpenAPI document.
func generate(doc []byte, list []settings.Setting) (map[string][]byte, error) {
	config, err := configObject(doc, list)
	if err != nil {
		return nil, err
	}
	report := reportObject()
	for _, s := range []struct {
		name   string
		schema json.RawMessage
	}{
		{"Config", config.schema()},
		{"WorkerReport", report.schema()},
		{"JobKind", enumSchema(messages.JobKind_name)},
		{"JobState", enumSchema(messages.JobState_name)},
	} {
		if doc, err = withSchema(doc, s.name, s.schema); err != nil {
			return nil, err
		}
	}
	files := map[string][]byte{document: doc}
	for name, code := range map[string]string{
		"httpapi/api/settings.go":       config.goTypes(),
		"httpapi/api/workerreport.go":   report.goTypes(),
		"httpapi/admin/workerreport.go": reportCode(),
	} {
		if files[name], err = format.Source([]byte(code)); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return files, nil
}

// findSchema returns where the document has the schema of that name. It searches the text, so that the hand-written
// rest keeps its order and layout. It relies on the indentation: a schema's name and its closing brace are indented by
// three spaces.
func findSchema(doc []byte, name string) (from, to int, err error) {
	begin := fmt.Sprintf("\n   %q: ", name)
	end := "\n   }"
	from = bytes.Index(doc, []byte(begin)) + len(begin)
	size := bytes.Index(doc[from:], []byte(end))
	// from is less than len(begin) if the first search has returned -1.
	if from < len(begin) || size < 0 {
		return 0, 0, fmt.Errorf("%s has no schema %s", document, name)
	}
	return from, from + size + len(end), nil
}

// withSchema returns the document with the named schema replaced.
func withSchema(doc []byte, name string, schema json.RawMessage) ([]byte, error) {
	from, to, err := findSchema(doc, name)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	out.Write(doc[:from])
	if err := json.Indent(&out, schema, "   ", " "); err != nil {
		return nil, fmt.Errorf("write the schema %s: %w", name, err)
	}
	out.Write(doc[to:])
	return out.Bytes(), nil
}

// enumSchema lists the values of an enum of messages, as the API writes them. Value 0 is left out. The list ends at the
// first unused number.
func enumSchema(names map[int32]string) json.RawMessage {
	schema := struct {
		Type string   `json:"type"`
		Enum []string `json:"enum"`
	}{Type: "string"}
	for i := int32(1); names[i] != ""; i++ {
		schema.Enum = append(schema.Enum, strings.ToLower(names[i]))
	}
	return encode(schema)
}

// encode returns v as JSON, and panics if that fails.
func encode(v any) json.RawMessage {
	out, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return out
}
