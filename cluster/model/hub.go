package model

import "time"

// Limits of the leases of uploads.
const (
	MaxUploadLeases    = 2_000 // of a tenant
	MaxUploadLeaseTerm = time.Minute
)

// ReasonLeaseHeld is the DetailReason of a conflict: another holder has the lease of the upload.
const ReasonLeaseHeld = "lease_held"

// Limits of the Xet index.
const (
	MaxXetEntries    = 100_000 // of a tenant
	XetEntryLifetime = 7 * 24 * time.Hour
)
