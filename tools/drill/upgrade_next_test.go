//go:build upgrade || endurance

package drill

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// nextEdits turn this program into a test-only next version, by the steps of docs/howto/format.md. Each replaces all
// occurrences of a text in a file. The version has:
//
//   - a newer version of each format;
//   - an optional field in a command, which the gateway always sets and the catalog copies into the file's row. Links
//     send that row;
//   - an optional field in the row that a node sends with its greetings and heartbeats;
//   - a rule that starts with the new cluster version, and writes a second new field of the file's row;
//   - a setting that needs the new cluster version;
//   - no rules of the versions before this program's;
//   - the header X-Next, which shows both new fields of a file;
//   - a fault that ungatedVariable activates: the new rule applies whatever the cluster version is.
var nextEdits = []struct{ file, old, new string }{
	{"cluster/model/format.go", "ClusterVersion = ", "ClusterVersion = 1 + "},
	{"cluster/model/format.go", "const OldestRules = ", "const OldestRules = ClusterVersion - 1 // instead of "},
	{"cluster/model/format.go", ", FirstVersion}", ", FirstVersion + 1}"},
	{"cluster/upgrade/fit.go", "\n}\n\n// Additions is ordered", `
		{Name: "tiercel.v1.FileAttributes.next_copied", Since: Newest, Optional: true},
		{Name: "tiercel.v1.FileRow.next_copied", Since: Newest, Optional: true},
		{Name: "tiercel.v1.FileRow.next_ruled", Since: Newest, Optional: true},
		{Name: "tiercel.v1.WorkerRow.next_label", Since: Newest, Optional: true},
		{Name: "tiercel.v1.Settings.next_enabled", Since: Newest},
	}

	// Additions is ordered`},

	{"messages/commands.proto", "message FileAttributes {", "message FileAttributes { bool next_copied = 900;"},
	{"messages/rows.proto", "message FileRow {", "message FileRow { bool next_copied = 900; bool next_ruled = 901;"},
	{"messages/rows.proto", "message WorkerRow {", "message WorkerRow { string next_label = 900;"},
	{"messages/rows.proto", "message Settings {",
		`message Settings { bool next_enabled = 900 [(setting) = {key: "next.enabled" about: "A test."}];`},

	{"actors/gateway/writes.go", "put := &messages.PutFile{", "o.file.NextCopied = true; put := &messages.PutFile{"},
	{"actors/member/greet.go", "return &messages.WorkerRow{", `return &messages.WorkerRow{NextLabel: "next",`},
	{"cluster/catalog/namespace/file.go", "row.SetAttributes(file)",
		`row.SetAttributes(file)
		row.NextCopied = file.NextCopied
		row.NextRuled = c.Since(model.ClusterVersion) || os.Getenv("` + ungatedVariable + `") != ""`},
	{"cluster/catalog/namespace/file.go", "package namespace\n", "package namespace\nimport \"os\"\n"},
	{"httpapi/files/receipt.go", "h.SetCanonical(headerVersion,",
		`h.Set("X-Next", strconv.FormatBool(row.NextCopied)+" "+strconv.FormatBool(row.NextRuled))
		h.SetCanonical(headerVersion,`},
}

const ungatedVariable = "DRILL_UNGATED_RULE"

var next struct {
	once   sync.Once
	binary string
}

// buildNext compiles the next version from a copy of the checkout, once, and returns the path of the program.
func buildNext(t *testing.T) string {
	next.once.Do(func() {
		dir, binary := t.TempDir(), build(t)+"-next"
		succeeds(t, exec.Command("sh", "-ec",
			`cd "$0"; git ls-files -z -co --exclude-standard |
				tar -c --null --ignore-failed-read -T - | tar -x -C "$1"`,
			repositoryRoot, dir))
		for _, edit := range nextEdits {
			name := filepath.Join(dir, edit.file)
			source, err := os.ReadFile(name)
			require.NoError(t, err)
			require.Contains(t, string(source), edit.old, "update nextEdits for %s", edit.file)
			edited := strings.ReplaceAll(string(source), edit.old, edit.new)
			require.NoError(t, os.WriteFile(name, []byte(edited), 0o600))
		}
		succeeds(t, exec.Command("make", "-C", dir, "proto", "build", "VERSION=next"))
		succeeds(t, exec.Command("mv", filepath.Join(dir, "bin/tiercel"), binary))
		next.binary = binary
	})
	require.NotEmpty(t, next.binary, "the next version could not be built")
	return next.binary
}
