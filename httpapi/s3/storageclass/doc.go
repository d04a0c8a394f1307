// Package storageclass maps S3's storage classes to tiers and back.
package storageclass
