// Package settings describes the cluster settings: key, meaning, allowed values and default. All of it is read from the
// declaration in messages/rows.proto (message Settings, option setting); docs/howto/setting.md shows how to add one.
//
// The settings themselves are a row of the catalog. This package changes nothing but the message it is given.
package settings
