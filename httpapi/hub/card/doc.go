// Package card reads the metadata of a model or a dataset from its files: the YAML block of README.md, the
// configuration, and the headers of safetensors files. All of these are untrusted, so size, depth and work are limited.
//
// Read first: summary.go, then cache.go.
package card
