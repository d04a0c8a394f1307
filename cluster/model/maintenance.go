package model

import "time"

const (
	// MaxMaintenance is the longest period of a host's maintenance.
	MaxMaintenance = 7 * 24 * time.Hour
	// MaxHostsInMaintenance limits a list that travels with every announcement of the master.
	MaxHostsInMaintenance = 64
)
