// Package link supervises the drivers of the links between clusters. The actor at link starts one child, link/<name>,
// for each link in the catalog. The child runs one session of the driver at a time.
//
// The driver is blocking code (package internal/data/links) and keeps its progress in the catalogs. So a child that
// restarts cancels its session and starts another, and sessions end with the master's tree.
package link
