// Package watches implements streams with many watches for the fake nodes of tests.
package watches
