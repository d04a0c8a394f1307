// Package link runs the drivers of the links between clusters. The actor at link starts one child, link/<name>, for
// each link in the catalog. The child is a task (package actors/task).
//
// The driver is blocking code (package internal/data/links) and keeps its progress in the catalogs. So it can restart
// at any time, and it ends with the master's tree.
package link
