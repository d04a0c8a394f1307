package main

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInstall_FetchesTheProgramOverHTTPSOnly(t *testing.T) {
	files := http.NewServeMux()
	plain, secure := httptest.NewServer(files), httptest.NewTLSServer(files)
	defer plain.Close()
	defer secure.Close()
	files.Handle("/", http.FileServer(http.Dir(built.dir)))
	files.HandleFunc("/moved/{name}", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, plain.URL+"/"+r.PathValue("name"), http.StatusFound)
	})
	authority := filepath.Join(t.TempDir(), "ca.crt")
	block := &pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}
	require.NoError(t, os.WriteFile(authority, pem.EncodeToMemory(block), 0o644))
	t.Setenv("CURL_CA_BUNDLE", authority)
	t.Setenv("no_proxy", "*")

	requireRefused(t, plain.URL, "use https://")
	requireRefused(t, secure.URL+"/moved", "cannot get SHA256SUMS")
	prefix := filepath.Join(t.TempDir(), "with space")
	run(t, "../install.sh", "--prefix", prefix, secure.URL)
	run(t, prefix+"/bin/tiercel", "version")
}

func TestInstall_RefusesWhatItCannotVerify(t *testing.T) {
	for damage, want := range map[string]string{
		"truncate -s +512 *.tar.gz":        "does not match its checksum",
		"rm *.tar.gz":                      "cannot get tiercel_",
		"rm SHA256SUMS":                    "cannot get SHA256SUMS",
		"sed -i /tar.gz/d SHA256SUMS":      "exactly one file",
		"sed -i p SHA256SUMS":              "exactly one file",
		"sed -i s,1.0.0,/../x, SHA256SUMS": "exactly one file",
	} {
		dir := tinyRelease(t)
		run(t, "env", "-C", dir, "sh", "-c", damage)
		requireRefused(t, dir, want)
	}
}

func requireRefused(t *testing.T, source, want string) {
	t.Helper()
	prefix := t.TempDir()
	out, err := command(t, "../install.sh", "--prefix", prefix, source).CombinedOutput()
	require.Error(t, err, want)
	require.Contains(t, string(out), want)
	require.NoDirExists(t, prefix+"/bin")
}
