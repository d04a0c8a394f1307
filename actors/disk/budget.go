package disk

// Budget has the limits that all disks of a node share. The zero value is ready to use.
type Budget struct{}
