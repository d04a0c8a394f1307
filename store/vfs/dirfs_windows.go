package vfs

import "tiercel/cluster/model"

// DirFS cannot be opened on Windows. It is declared because client commands share packages with the server.
type DirFS struct {
	FS
	meter progressMeter
}

// OpenDirFS returns an error.
func OpenDirFS(string) (*DirFS, error) {
	return nil, model.Errorf(model.CodeInvalidArgument, "open data directory", "this needs Linux or macOS")
}

// NewDirFS returns an error.
func NewDirFS(root string) (*DirFS, error) { return OpenDirFS(root) }

// WriteDirect calls f.WriteAt.
func WriteDirect(f File, p Pieces, offset int64) error {
	_, err := f.WriteAt(p.Joined(), offset)
	return err
}

func preferHugePages([]byte) {}

func discardZeros([]byte) {}

func allocateQuickly(File, int64, int64) bool { return false }

var systemFailures []error
