package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	imageUser   = 65532
	imageSuffix = ".image.tar"
)

// writeImage writes the image tiercel:VERSION in the format of 'docker load'.
func (r release) writeImage(p program) error {
	archive, err := r.tarGzip(r.imageFiles(p))
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(archive)), nil
	})
	if err != nil {
		return err
	}
	created := v1.Time{Time: r.time}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: p.arch, Created: created, RootFS: v1.RootFS{Type: "layers"}, Config: r.imageConfig(),
	})
	if err != nil {
		return err
	}
	image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: created}})
	if err != nil {
		return err
	}
	tag, err := name.NewTag("tiercel:" + r.version)
	if err != nil {
		return err
	}
	file := fmt.Sprintf("tiercel_%s_%s%s", r.packageVersion(), p.arch, imageSuffix)
	return tarball.WriteToFile(filepath.Join(r.dir, file), tag, image)
}

func (r release) imageFiles(p program) []entry {
	passwd := fmt.Appendf(nil, "tiercel:x:%d:%[1]d::/var/lib/tiercel:/sbin/nologin\n", imageUser)
	return []entry{
		{name: "etc/", mode: 0o755},
		{name: "etc/group", mode: 0o644, content: fmt.Appendf(nil, "tiercel:x:%d:\n", imageUser)},
		{name: "etc/passwd", mode: 0o644, content: passwd},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, content: publicCAs()},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755},
		{name: "usr/bin/", mode: 0o755},
		{name: "usr/bin/tiercel", mode: 0o755, content: p.content},
		{name: "usr/share/", mode: 0o755},
		{name: "usr/share/doc/", mode: 0o755},
		{name: "usr/share/doc/tiercel/", mode: 0o755},
		{name: "usr/share/doc/tiercel/" + noticesName, mode: 0o644, content: r.notices},
		{name: "var/", mode: 0o755},
		{name: "var/lib/", mode: 0o755},
		{name: "var/lib/tiercel/", mode: 0o750, owner: imageUser},
	}
}

// publicCAs returns the CAs that Mozilla trusts, in PEM. They come from a module, and not from the machine that builds
// the image, so that go.sum pins them. Unlike roots in the program, a file can be replaced by a mount.
func publicCAs() []byte {
	text := []byte("# The root store of Mozilla's NSS, from golang.org/x/crypto/x509roots/fallback.\n" +
		"# It is subject to the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot say that a CA is distrusted from some date on
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

func (r release) imageConfig() v1.Config {
	return v1.Config{
		Entrypoint:   []string{"/usr/bin/tiercel"},
		Cmd:          []string{"server"},
		Env:          []string{"PATH=/usr/bin", "TIERCEL_DATA_DIR=/var/lib/tiercel"},
		User:         fmt.Sprintf("%d:%[1]d", imageUser), // numeric, so that Kubernetes can verify runAsNonRoot
		Volumes:      map[string]struct{}{"/var/lib/tiercel": {}},
		ExposedPorts: map[string]struct{}{"8880/tcp": {}, "8890/tcp": {}, "8892/tcp": {}}, // REST, S3, between nodes
		Labels: map[string]string{
			"org.opencontainers.image.title":       "Tiercel",
			"org.opencontainers.image.description": summary,
			"org.opencontainers.image.version":     r.version,
		},
	}
}

// push sends the images of all architectures in dir to a registry under one tag, and prints the digest.
// It uses the credentials of 'docker login'.
func push(dir, target string) error {
	tag, err := name.NewTag(target, name.StrictValidation)
	if err != nil {
		return fmt.Errorf("%q is not REGISTRY/NAME:TAG: %w", target, err)
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*"+imageSuffix))
	if err != nil || len(paths) == 0 {
		return fmt.Errorf("%s holds no image; run 'make packages' first", dir)
	}
	index := mutate.IndexMediaType(empty.Index, types.DockerManifestList)
	for _, path := range paths {
		image, err := tarball.ImageFromPath(path, nil)
		if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		config, err := image.ConfigFile()
		if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		index = mutate.AppendManifests(index,
			mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}})
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	if err := remote.WriteIndex(tag, index, remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
		return fmt.Errorf("push %s: %w", tag, err)
	}
	fmt.Printf("%s@%s\n", tag, digest)
	return nil
}
