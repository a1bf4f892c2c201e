// Package files has the verbs that read, write and watch the files of a store.
package files
