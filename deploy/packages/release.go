package main

import (
	"bytes"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

const (
	defaultSettings = "../systemd/tiercel.yaml"
	noticesName     = "THIRD_PARTY_NOTICES"
	noticesFile     = "../../" + noticesName
)

// release is what the packages of one version have in common.
type release struct {
	dir        string // receives the packages
	version    string // as 'git describe' prints it
	maintainer string
	native     string    // path of a program that runs on this machine
	time       time.Time // of the commit, and of every packaged file
	settings   string    // path of the packaged tiercel.yaml
	gzipLevel  int
	notices    []byte // content of noticesFile; build reads it
}

// program is Tiercel, built for one architecture.
type program struct {
	path    string
	arch    string // as GOARCH
	content []byte
}

// validVersion matches the versions that can be the tag of an image and, converted, the version of a package.
var validVersion = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.-]{0,63}$`)

// build writes the packages of each program, the install script and SHA256SUMS.
func (r release) build(programs []string) error {
	if !validVersion.MatchString(r.version) {
		return fmt.Errorf("version %q must be 1 to 64 letters, digits, dots and dashes, such as v1.2.3", r.version)
	}
	help, err := os.MkdirTemp("", "tiercel-help-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(help)
	if err := errors.Join(os.MkdirAll(r.dir, 0o755), r.writeHelp(help)); err != nil {
		return err
	}
	if r.notices, err = os.ReadFile(noticesFile); err != nil {
		return err
	}
	for _, path := range programs {
		p, err := readProgram(path)
		if err != nil {
			return err
		}
		err = errors.Join(r.writePackage("deb", p, help), r.writePackage("rpm", p, help),
			r.writeArchive(p), r.writeImage(p))
		if err != nil {
			return err
		}
	}
	script, err := os.ReadFile("../install.sh")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(r.dir, "install.sh"), script, 0o755); err != nil {
		return err
	}
	return writeChecksums(r.dir)
}

// readProgram takes the architecture from the file itself, so that no package can be mislabelled.
func readProgram(path string) (program, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return program{}, err
	}
	file, err := elf.NewFile(bytes.NewReader(content))
	if err != nil {
		return program{}, fmt.Errorf("%s is not a Linux program: %w", path, err)
	}
	arch, ok := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[file.Machine]
	if !ok {
		return program{}, fmt.Errorf("%s is built for %s; only amd64 and arm64 are packaged", path, file.Machine)
	}
	return program{path, arch, content}, nil
}

// writeChecksums lists all files of dir in the format of sha256sum.
func writeChecksums(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var sums []byte
	for _, entry := range entries {
		if entry.Name() == "SHA256SUMS" {
			continue
		}
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(content), entry.Name())
	}
	return os.WriteFile(filepath.Join(dir, "SHA256SUMS"), sums, 0o644)
}
