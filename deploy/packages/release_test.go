package main

import (
	"context"
	"debug/elf"
	"debug/macho"
	"debug/pe"
	"encoding/binary"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// patience bounds every process of a test.
const patience = 5 * time.Minute

// built is the release of the real program that the tests share.
var built = release{
	version: "v1.0.0", maintainer: "Package Test <test@tiercel.example.org>", native: os.Getenv("PROGRAM"),
	time: time.Unix(1_700_000_000, 0).UTC(), settings: defaultSettings, gzipLevel: 1,
}

func TestMain(m *testing.M) {
	if built.native == "" {
		log.Fatal("PROGRAM is not set; run 'make packages-test'")
	}
	dir, err := os.MkdirTemp("", "tiercel-packages-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	built.dir = filepath.Join(dir, "old")
	if err := built.build([]string{built.native}); err != nil {
		log.Panic(err)
	}
	m.Run()
}

func command(t *testing.T, name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, name, args...)
}

// run returns the output of a command that must succeed.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := command(t, name, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// only returns the one file in dir that matches the pattern.
func only(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	require.NoError(t, err)
	require.Len(t, paths, 1, pattern)
	return paths[0]
}

// tinyRelease builds a release for four platforms whose programs are bare headers, and returns its directory.
func tinyRelease(t *testing.T) string {
	t.Helper()
	r := built
	r.dir, r.native = t.TempDir(), "testdata/usage.sh"
	var programs []string
	ident := [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}
	for _, fields := range []any{
		elf.Header64{Ident: ident, Machine: uint16(elf.EM_X86_64), Version: 1},
		elf.Header64{Ident: ident, Machine: uint16(elf.EM_AARCH64), Version: 1},
		macho.FileHeader{Magic: macho.Magic64, Cpu: macho.CpuArm64},
		pe.FileHeader{Machine: pe.IMAGE_FILE_MACHINE_AMD64},
	} {
		header := make([]byte, 128)
		_, err := binary.Encode(header, binary.LittleEndian, fields)
		require.NoError(t, err)
		path := filepath.Join(t.TempDir(), "tiercel")
		require.NoError(t, os.WriteFile(path, header, 0o700))
		programs = append(programs, path)
	}
	require.NoError(t, r.build(programs))
	return r.dir
}

func TestRelease_HasEveryFormatForEveryArchitectureAndIsReproducible(t *testing.T) {
	dir := tinyRelease(t)
	require.Equal(t, `compose.yaml: OK
install.sh: OK
tiercel-1.0.0-1.aarch64.rpm: OK
tiercel-1.0.0-1.x86_64.rpm: OK
tiercel_1.0.0_amd64.deb: OK
tiercel_1.0.0_amd64.image.tar: OK
tiercel_1.0.0_arm64.deb: OK
tiercel_1.0.0_arm64.image.tar: OK
tiercel_1.0.0_darwin_arm64.tar.gz: OK
tiercel_1.0.0_linux_amd64.tar.gz: OK
tiercel_1.0.0_linux_arm64.tar.gz: OK
tiercel_1.0.0_windows_amd64.zip: OK
`, run(t, "env", "-C", dir, "LC_ALL=C", "sha256sum", "--check", "SHA256SUMS"))
	run(t, "diff", "-r", dir, tinyRelease(t))
}

func TestRelease_EveryFormatHasTheThirdPartyNotices(t *testing.T) {
	const installed = "usr/share/doc/tiercel/" + noticesName
	dir := tinyRelease(t)
	for pattern, check := range map[string]string{
		"*amd64.tar.gz":    `tar -xzOf "$1" ` + noticesName + ` | cmp - "$2"`,
		"*.zip":            `unzip -p "$1" ` + noticesName + ` | cmp - "$2"`,
		"*amd64.deb":       `dpkg-deb --fsys-tarfile "$1" | tar -xO ./` + installed + ` | cmp - "$2"`,
		"*amd64.image.tar": `tar -xOf "$1" --wildcards '*.tar.gz' | tar -xzO ` + installed + ` | cmp - "$2"`,
		"*x86_64.rpm":      `rpm -qp --dump "$1" | grep "^/` + installed + ` .* $(sha256sum <"$2" | cut -c-64) "`,
	} {
		run(t, "sh", "-c", check, "sh", only(t, dir, pattern), noticesFile)
	}
}

func TestRelease_TheProgramIsStripped(t *testing.T) {
	file, err := elf.Open(built.native)
	require.NoError(t, err)
	defer file.Close()
	require.Nil(t, file.Section(".symtab"))
	require.Nil(t, file.Section(".debug_info"))
}
