package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers the format
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers the format
)

const (
	summary     = "distributed file and object store"
	description = `Tiercel stores model weights, training sets, embeddings and logs, and serves
them over HTTP and S3. One node is a complete store; several form a cluster.
This package holds the server and the command line.`
)

// writePackage writes the "deb" or the "rpm". help is the directory that writeHelp has filled.
func (r release) writePackage(format string, p program, help string) error {
	packager, err := nfpm.Get(format)
	if err != nil {
		return err
	}
	compression := fmt.Sprintf("gzip:%d", r.gzipLevel) // every dpkg and rpm reads gzip
	// VersionSchema "none" makes nfpm use the version as it is, instead of parsing it as a semantic version.
	info := nfpm.WithDefaults(&nfpm.Info{
		Name: "tiercel", Arch: p.arch, Version: r.packageVersion(), VersionSchema: "none", MTime: r.time,
		Section: "net", Priority: "optional", Maintainer: r.maintainer, Description: summary + "\n" + description,
		Overridables: nfpm.Overridables{
			Contents: r.contents(p, help),
			Scripts: nfpm.Scripts{
				PostInstall: "scripts/postinstall.sh",
				PreRemove:   "scripts/preremove.sh",
				PostRemove:  "scripts/postremove.sh",
			},
			Deb: nfpm.Deb{Compression: compression},
			// A fixed BuildHost keeps the builder's name out of the package, which must be reproducible.
			RPM: nfpm.RPM{Compression: compression, BuildHost: "localhost"},
		},
	})
	out, err := os.Create(filepath.Join(r.dir, packager.ConventionalFileName(info)))
	if err != nil {
		return err
	}
	return errors.Join(packager.Package(info, out), out.Close())
}

// contents lists the files of both formats. The data directory is not among them: systemd creates it, and no package
// manager ever removes it.
func (r release) contents(p program, help string) files.Contents {
	contents := files.Contents{
		{Source: p.path, Destination: "/usr/bin/tiercel"},
		{Destination: "/etc/tiercel", Type: files.TypeDir},
		{Source: r.settings, Destination: "/etc/tiercel/tiercel.yaml", Type: files.TypeConfigNoReplace},
		{Source: "../systemd/tiercel.service", Destination: "/usr/lib/systemd/system/tiercel.service"},
		{Source: "../systemd/tiercel-backup.service", Destination: "/usr/lib/systemd/system/tiercel-backup.service"},
		{Source: "../systemd/tiercel-backup.timer", Destination: "/usr/lib/systemd/system/tiercel-backup.timer"},
		{Source: "../systemd/sysusers.conf", Destination: "/usr/lib/sysusers.d/tiercel.conf"},
		{Source: help + "/manual", Destination: "/usr/share/man/man1/tiercel.1.gz"},
		{Source: help + "/bash", Destination: "/usr/share/bash-completion/completions/tiercel"},
		{Source: help + "/fish", Destination: "/usr/share/fish/vendor_completions.d/tiercel.fish"},
		{Source: help + "/zsh", Destination: "/usr/share/zsh/vendor-completions/_tiercel", Packager: "deb"},
		{Source: help + "/zsh", Destination: "/usr/share/zsh/site-functions/_tiercel", Packager: "rpm"},
		{Destination: "/usr/share/doc/tiercel", Type: files.TypeDir},
		{Source: noticesFile, Destination: "/usr/share/doc/tiercel/" + noticesName},
		{Destination: "/usr/share/doc/tiercel/operations", Type: files.TypeDir},
		{Source: "../haproxy.cfg", Destination: "/usr/share/doc/tiercel/haproxy.cfg"},
		{Source: "../minio/carry.py", Destination: "/usr/share/doc/tiercel/carry.py"},
		{Source: "../../docs/operations/*.md", Destination: "/usr/share/doc/tiercel/operations/"},
		{Source: "lintian-overrides", Destination: "/usr/share/lintian/overrides/tiercel", Packager: "deb"},
	}
	for _, c := range contents { // modes and times must not depend on the checkout
		c.FileInfo = &files.ContentFileInfo{Mode: 0o644, MTime: r.time}
		if c.Source == p.path || c.Type == files.TypeDir {
			c.FileInfo.Mode = 0o755
		}
	}
	return contents
}

// tagged splits the output of 'git describe' into the release, the prerelease, and the changes since the tag.
var tagged = regexp.MustCompile(`^v?(\d+(?:\.\d+)+)(-.+?)??((?:-\d+-g[0-9a-f]+)?(?:-dirty)?)$`)

// packageVersion returns a version that dpkg and rpm sort in the order of history. Builds without a tag sort by the
// time of their commit, before every release.
// In both formats "~" sorts before the end of a version and "+" after it, so v1.2.0-rc1 becomes 1.2.0~rc1, and
// v1.2.0-3-gabc becomes 1.2.0+3.gabc.
func (r release) packageVersion() string {
	version := "0~" + r.time.Format("20060102150405") + "." + r.version
	if m := tagged.FindStringSubmatch(r.version); m != nil {
		version = m[1] + strings.Replace(m[2], "-", "~", 1) + strings.Replace(m[3], "-", "+", 1)
	}
	return strings.ReplaceAll(version, "-", ".")
}
