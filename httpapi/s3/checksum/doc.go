// Package checksum computes the checksums that S3 clients send and request, and derives the checksum of a multipart
// object from those of its parts. A checksum is written in base64, as in S3's headers.
package checksum
