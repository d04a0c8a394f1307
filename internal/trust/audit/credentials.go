package audit

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages/decode"
)

// ShowsCredentials reports whether the audit log of a data directory shows that the node has authenticated clients. It
// reads only the end of the newest file of each series, and ignores files that it cannot read.
func ShowsCredentials(dataDir string) bool {
	dir := filepath.Join(dataDir, dirName)
	entries, _ := os.ReadDir(dir) // none after an error
	for _, entry := range entries {
		// Only the current file of a series has the name without a number.
		if k, ours := keyOfFile(entry.Name()); !ours || entry.Name() != k.fileName() || !entry.Type().IsRegular() {
			continue
		}
		for line := range bytes.Lines(tailOf(filepath.Join(dir, entry.Name()))) {
			var a api.AuditRecord
			if decode.Large.JSON(line, &a) == nil && needsCredentials(&a) {
				return true
			}
		}
	}
	return false
}

// needsCredentials reports whether only a node with authentication can have written a record. Any client of an open
// node can cause a session, or the refusal of an S3 signature or of a ticket of the hub, so those prove nothing.
func needsCredentials(a *api.AuditRecord) bool {
	if a.Outcome == string(model.CodeUnauthenticated) {
		return strings.HasPrefix(a.Route, basePath) || a.Route == "/metrics"
	}
	// A credential has identified the caller, or the node has had a token file.
	return (a.Source != "" && a.Principal != model.Anonymous.Name) || a.Route == "reload tokens"
}

// tailOf returns the last maxLineBytes of a file, or less after an error.
func tailOf(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	_, _ = f.Seek(-maxLineBytes, io.SeekEnd) // it fails for a shorter file, which is read from its start
	tail, _ := io.ReadAll(io.LimitReader(f, maxLineBytes))
	return tail
}
