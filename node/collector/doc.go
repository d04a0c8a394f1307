// Package collector limits the garbage that Go's collector lets accumulate, so that a node's caches and buffers do not
// count twice in its memory. It never allows more garbage than Go's default. Start reading at percentFor.
package collector
