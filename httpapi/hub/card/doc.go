// Package card reads the metadata of a model or a dataset from its files: the YAML block of README.md, the
// configuration, and the headers of safetensors files. All of these are untrusted, so size, depth and work are limited.
//
// A card is that README.md. Each step of reading a release makes one part of the metadata, which names the files that
// it comes from. Parts are cached for all callers, and each caller sees those whose files it may read.
//
// Read first: summary.go, then cache.go.
package card
