package image

import (
	"fmt"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// SizeClass separates files that change independently of each other. A layer has files of only one class, so a new
// configuration does not change a layer of weights, and neither does a new tokenizer if the shards are large.
type SizeClass uint32

// The classes, in the order of their layers. Runtimes unpack a layer again if an earlier one has changed, so the small
// files, which change most often, come last.
const (
	Large  SizeClass = iota // from 256 MiB
	Medium                  // from 1 MiB
	Small
	sizeClasses
)

// maxLargeLayers leaves 19 of model.MaxImageLayers to medium files, and one to the small ones.
const maxLargeLayers = 80

// ClassOf returns the class of a file.
func ClassOf(sizeBytes uint64) SizeClass {
	switch {
	case sizeBytes >= 256<<20:
		return Large
	case sizeBytes >= 1<<20:
		return Medium
	}
	return Small
}

// File is a file of a release.
type File struct {
	Path      string // relative
	SizeBytes uint64
	SHA256    []byte
}

// Plan returns the image of some files, which must be in byte order. Its layers have no digests. If the files cannot be
// an image, it has only a problem.
func Plan(files []File) *messages.ImageRow {
	if problem := problemOf(files); problem != "" {
		return &messages.ImageRow{Problem: problem}
	}
	var byClass [sizeClasses][]File
	for _, f := range files {
		class := ClassOf(f.SizeBytes)
		byClass[class] = append(byClass[class], f)
	}
	large := min(len(byClass[Large]), maxLargeLayers)
	most := [sizeClasses]int{Large: large, Medium: model.MaxImageLayers - 1 - large, Small: 1}

	// If a class has more files than layers, they are cut into runs whose lengths differ by at most one.
	row := &messages.ImageRow{}
	for class, members := range byClass {
		layers := min(len(members), most[class])
		for i := range layers {
			run := members[i*len(members)/layers : (i+1)*len(members)/layers]
			row.Layers = append(row.Layers, layerOf(SizeClass(class), run))
		}
	}
	return row
}

func layerOf(class SizeClass, files []File) *messages.ImageLayer {
	layer := &messages.ImageLayer{
		SizeClass: uint32(class), FirstPath: files[0].Path, Files: uint32(len(files)), SizeBytes: TrailerBytes,
	}
	var headers []byte
	var previous, digest string
	for _, f := range files {
		headers = AppendHeaders(headers[:0], previous, f.Path, f.SizeBytes)
		layer.SizeBytes += uint64(len(headers)) + f.SizeBytes + PaddingBytes(f.SizeBytes)
		digest = model.AddToDigest(digest, f.Path, f.SizeBytes, f.SHA256)
		previous = f.Path
	}
	// This has the form of a release's id, so no client can pass it off as a digest.
	layer.Content = model.CommitID("", digest, "", "image layer")
	return layer
}

// CountProblem returns why a release cannot be an image if it has too many files, and otherwise "".
func CountProblem(files uint64) string {
	if files <= model.MaxImageFiles {
		return ""
	}
	return fmt.Sprintf("it has %d files, and an image at most %d; pack small files into archives",
		files, model.MaxImageFiles)
}

const (
	// whiteoutPrefix marks a deletion in a layer (OCI image specification, "Whiteouts").
	whiteoutPrefix = ".wh."
	// maxNameBytes is NAME_MAX of the file systems to which runtimes unpack.
	maxNameBytes = 255
)

// problemOf returns why a runtime would not show some files as they are, or "".
func problemOf(files []File) string {
	if problem := CountProblem(uint64(len(files))); problem != "" {
		return problem
	}
	paths := make(map[string]bool, len(files))
	for _, f := range files {
		end := 0
		for name := range strings.SplitSeq(f.Path, "/") {
			end += len(name)
			switch {
			case strings.HasPrefix(name, whiteoutPrefix):
				return fmt.Sprintf("runtimes take a name that begins with %s for a deletion; rename %s",
					whiteoutPrefix, f.Path[:end])
			case len(name) > maxNameBytes:
				return fmt.Sprintf("a name in a file system has at most %d bytes; rename %s",
					maxNameBytes, f.Path[:end])
			// A file sorts before the paths that begin with it, so it has been seen already.
			case paths[f.Path[:end]]:
				return fmt.Sprintf("%s is both a file and a directory; rename one of them", f.Path[:end])
			}
			end++
		}
		paths[f.Path] = true
	}
	return ""
}
