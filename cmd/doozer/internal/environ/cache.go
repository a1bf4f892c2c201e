package environ

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/cachefile"
)

// cache is the file of --cache. Unlike that of client.Follow, it has the last variables that the
// program has proved, not the latest. Without a path it does nothing.
type cache struct {
	path string
	name string // tells the directories from others
	warn func(string)

	mu       sync.Mutex // guards the fields below
	file     cachefile.File
	content  variables // what the file should have; nil until that was stored or read
	isSaved  bool      // the file has it
	isDenied bool      // the store's last word was a denial, so there must be no file
}

// savedVariables is the content of the file. A value need not be UTF-8.
type savedVariables struct {
	cachefile.Header
	Variables map[string][]byte `json:"variables"`
}

// bind makes db the store to which the file belongs.
func (c *cache) bind(db *client.Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.file = cachefile.New(c.path, c.name, db)
}

// load returns the variables in the file, or nil if it has none for db. It fails if the file
// could never be written, or has another purpose.
func (c *cache) load(db *client.Client) (variables, error) {
	if err := unix.Access(filepath.Dir(c.path), unix.W_OK); err != nil {
		return nil, fmt.Errorf("--cache: can't write in %s: %w", filepath.Dir(c.path), err)
	}
	c.bind(db)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.content, c.isSaved = nil, false
	var saved savedVariables
	switch err := c.file.Read(&saved); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, cachefile.ErrDamaged), errors.Is(err, cachefile.ErrForeign):
		c.warn("--cache is not used: " + err.Error())
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("--cache: %w", err)
	}
	c.content = variables{}
	for name, value := range saved.Variables {
		c.content[name] = string(value)
	}
	c.isSaved = true
	return c.content, nil
}

// store saves variables that the program has proved.
func (c *cache) store(proved variables) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isSaved = c.isSaved && maps.Equal(proved, c.content)
	c.content = proved
	c.save()
}

// deny deletes the file, which would otherwise serve the denied key during the next outage.
func (c *cache) deny() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isDenied = true
	c.isSaved = false
	if err := c.file.Remove(); err != nil {
		c.warn("can't delete --cache: " + err.Error())
	}
}

// allow ends a denial.
func (c *cache) allow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isDenied {
		c.isDenied = false
		c.save()
	}
}

// save brings the file up to date. The program keeps running if that fails.
func (c *cache) save() {
	if c.isSaved || c.isDenied || c.content == nil {
		return
	}
	saved := savedVariables{Saved: time.Now(), Variables: map[string][]byte{}}
	for name, value := range c.content {
		saved.Variables[name] = []byte(value)
	}
	err := c.file.Write(&saved)
	c.isSaved = err == nil
	if err != nil {
		c.warn("can't write --cache: " + err.Error())
	}
}
