package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"tiercel/cluster/disks"
	"tiercel/cluster/model"
)

// Disk is one value of --disk.
type Disk struct {
	Path     string // absolute
	Type     string // nvme, ssd or hdd; empty: as --disk-type
	Capacity int64  // bytes; 0: the whole file system
}

// parseDisks parses all values of --disk. It compares their paths with s.DataDir, which is already set because it is
// the first setting in the table.
func parseDisks(s *Server, v string) error {
	dataDir, err := filepath.Abs(s.DataDir)
	if err != nil {
		return err
	}
	var paths []string
	for item := range strings.SplitSeq(v, listSeparator) {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		d, err := parseDisk(item)
		if err != nil {
			return fmt.Errorf("%s: %w", item, err)
		}
		var invalid *model.Error
		if errors.As(disks.CheckPath(d.Path, dataDir, paths), &invalid) {
			return errors.New(invalid.Message)
		}
		s.Disks = append(s.Disks, d)
		paths = append(paths, d.Path)
	}
	return nil
}

func parseDisk(item string) (d Disk, err error) {
	parts := strings.Split(item, ",")
	if err := parseDir(&d.Path, parts[0]); err != nil {
		return d, err
	}
	for _, option := range parts[1:] {
		switch key, value, _ := strings.Cut(strings.TrimSpace(option), "="); key {
		case "type":
			err = parseOneOf(&d.Type, value, "nvme", "ssd", "hdd")
		case "capacity":
			err = parseSize(&d.Capacity, value, disks.MinCapacityBytes)
		default:
			err = fmt.Errorf("%q is neither type=TYPE nor capacity=BYTES; repeat --disk for each disk", option)
		}
		if err != nil {
			return d, err
		}
	}
	d.Path, err = filepath.Abs(d.Path)
	return d, err
}
