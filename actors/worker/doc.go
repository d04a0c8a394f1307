// Package worker supervises the disks of a node.
package worker
