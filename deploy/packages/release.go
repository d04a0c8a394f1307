package main

import (
	"bytes"
	"crypto/sha256"
	"debug/elf"
	"debug/macho"
	"debug/pe"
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

// program is Tiercel, built for one platform.
type program struct {
	path    string
	system  string // as GOOS
	arch    string // as GOARCH
	content []byte
}

// validVersion matches the versions that can be the tag of an image and, converted, the version of a package.
var validVersion = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.-]{0,63}$`)

// build writes the packages of each program, the install script, the Compose file and SHA256SUMS.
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
		switch p.system {
		case "linux":
			err = errors.Join(r.writePackage("deb", p, help), r.writePackage("rpm", p, help),
				r.writeArchive(p), r.writeImage(p))
		case "darwin":
			err = r.writeArchive(p)
		case "windows":
			err = r.writeZip(p)
		}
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
	if err := r.writeCompose(); err != nil {
		return err
	}
	return writeChecksums(r.dir)
}

// writeCompose writes the Compose file with the tag of this release's image.
func (r release) writeCompose() error {
	text, err := os.ReadFile("../compose.yaml")
	if err != nil {
		return err
	}
	text = bytes.ReplaceAll(text, []byte("tiercel:VERSION"), []byte("tiercel:"+r.version))
	return os.WriteFile(filepath.Join(r.dir, "compose.yaml"), text, 0o644)
}

// readProgram takes the platform from the file itself, so that no package can be mislabelled.
func readProgram(path string) (p program, err error) {
	p.path = path
	if p.content, err = os.ReadFile(path); err != nil {
		return p, err
	}
	content := bytes.NewReader(p.content)
	if f, err := elf.NewFile(content); err == nil {
		p.system = "linux"
		p.arch = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[f.Machine]
	} else if f, err := macho.NewFile(content); err == nil {
		p.system = "darwin"
		p.arch = map[macho.Cpu]string{macho.CpuAmd64: "amd64", macho.CpuArm64: "arm64"}[f.Cpu]
	} else if f, err := pe.NewFile(content); err == nil && f.Machine == pe.IMAGE_FILE_MACHINE_AMD64 {
		p.system = "windows"
		p.arch = "amd64"
	}
	if p.arch == "" {
		return p, fmt.Errorf("%s is not a program for Linux or macOS on amd64 or arm64, or for Windows on amd64", path)
	}
	return p, nil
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
