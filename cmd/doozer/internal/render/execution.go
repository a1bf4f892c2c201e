package render

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"text/template"
	"unicode/utf8"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// execution is one run of the template. It provides the functions that read the store, and records
// the files that they have read, so that render can wait for their next change.
type execution struct {
	ctx    context.Context
	db     *client.Client
	getenv func(string) string
	rev    int64       // the rev at which it reads all files
	reader *fileReader // nil until rev is known

	dependencies []fileset.Files // the files on which the result depends
	isDependency map[string]bool // the joined globs of each element of read
	cutCharacter bool            // trunc or substr has cut through a character

	madeFiles contents // by the function file
	madeBytes int
}

func newExecution(ctx context.Context, db *client.Client, getenv func(string) string) *execution {
	return &execution{ctx: ctx, db: db, getenv: getenv, isDependency: map[string]bool{}, madeFiles: contents{}}
}

// file is an element of the result of find in a template.
type file struct{ Path, Name, Value string }

// instance is an element of the result of service in a template.
type instance struct {
	Addr, Host, Port string
	Meta             map[string]string
}

// The fields of file and instance, for errors.
const (
	fileFields     = ".Path, .Name or .Value"
	instanceFields = ".Addr, .Host, .Port or .Meta"
)

func (ex *execution) funcs() template.FuncMap {
	library := helpers()
	trunc := library["trunc"].(func(int, string) string)
	substr := library["substr"].(func(int, int, string) string)
	return template.FuncMap{
		"get":      ex.get,
		"getOr":    ex.getOr,
		"exists":   ex.exists,
		"env":      ex.getenv,
		"find":     ex.find,
		"ls":       func(dir string) ([]string, error) { return ex.names(dir, false) },
		"lsdir":    func(dir string) ([]string, error) { return ex.names(dir, true) },
		"service":  ex.service,
		"services": ex.services,
		"json":     parseJSON,
		"file":     ex.addFile,

		"trunc":  func(n int, text string) string { return ex.checkCut(text, trunc(n, text)) },
		"substr": func(from, to int, text string) string { return ex.checkCut(text, substr(from, to, text)) },

		loopFunc:       checkLoop,
		assignmentFunc: checkAssignment,

		outputFunc: output,
		"print":    strict(fmt.Sprint),
		"println":  strict(fmt.Sprintln),
		"printf":   printf,
		"html":     strict(template.HTMLEscaper),
		"js":       strict(template.JSEscaper),
		"urlquery": strict(template.URLQueryEscaper),

		"len": length,

		"eq": equals,
		"ne": differs,
		"lt": ordered(-1),
		"le": ordered(-1, 0),
		"gt": ordered(1),
		"ge": ordered(0, 1),
	}
}

// execute executes the template on the store at its current rev.
func (ex *execution) execute(t *template.Template) (text []byte, err error) {
	if ex.rev, err = ex.db.Rev(ex.ctx); err != nil {
		return nil, err
	}
	ex.reader = newFileReader(ex.ctx, ex.db, ex.rev)
	defer ex.reader.close()
	return ex.text(t)
}

// text executes the template on the store at ex.rev.
func (ex *execution) text(t *template.Template) ([]byte, error) {
	t, err := t.Clone()
	if err != nil {
		return nil, err
	}
	out := limitedBuffer{ctx: ex.ctx}
	err = t.Funcs(ex.funcs()).Execute(&out, nil)
	if err != nil && strings.Contains(err.Error(), "map has no entry for key") { // package template has no type for it
		err = fmt.Errorf("%w: %s", err, defaultHint)
	}
	return out.text.Bytes(), err
}

// checkCut returns a part of a text. It notes whether the part begins or ends within a character.
func (ex *execution) checkCut(text, part string) string {
	ex.cutCharacter = ex.cutCharacter || !utf8.ValidString(part) && utf8.ValidString(text)
	return part
}

func (ex *execution) get(path string) (string, error) {
	if err := ex.addDependency(onlyGlob(path)); err != nil {
		return "", err
	}
	value, err := ex.reader.get(path)
	return value, withPath(path, err)
}

// lookup is like get, but a missing file is no error.
func (ex *execution) lookup(path string) (value string, found bool, err error) {
	value, err = ex.reader.get(path)
	if errors.Is(err, client.ErrNotExist) || errors.Is(err, client.ErrNotDir) {
		return "", false, ex.addDependency(fileset.Of(path)) // a directory of that name would be an error
	}
	if err := ex.addDependency(onlyGlob(path)); err != nil {
		return "", false, err
	}
	return value, err == nil, withPath(path, err)
}

// getOr returns a string in both cases, so that other functions accept it.
func (ex *execution) getOr(path string, otherwise any) (string, error) {
	value, found, err := ex.lookup(path)
	if found || err != nil {
		return value, err
	}
	return toString(otherwise)
}

func (ex *execution) exists(path string) (bool, error) {
	_, found, err := ex.lookup(path)
	return found, err
}

func (ex *execution) find(glob string) (found []file, err error) {
	files, err := ex.files(glob)
	for _, f := range files {
		found = append(found, file{f.Path, path.Base(f.Path), string(f.Value)})
	}
	return found, err
}

// names returns the sorted names in a directory. A missing directory is empty.
func (ex *execution) names(dir string, onlyDirs bool) ([]string, error) {
	files := fileset.Of(dir)
	if files.Path == "" {
		return nil, fmt.Errorf("%q is not the path of a directory, such as /app; for a glob, use find", dir)
	}
	if err := ex.addDependency(onlyGlob(files.Below())); err != nil {
		return nil, err
	}
	list, err := ex.db.List(ex.ctx, files.Path, client.AtRev(ex.rev))
	if err != nil && !errors.Is(err, client.ErrNotExist) {
		return nil, withPath(dir, err)
	}
	names := []string{}
	for _, info := range list {
		if info.IsDir || !onlyDirs {
			names = append(names, path.Base(info.Path))
		}
	}
	slices.Sort(names)
	return names, nil
}

// services returns the sorted names of the services that have an instance.
func (ex *execution) services() ([]string, error) {
	files, err := ex.files(registry.Dir + "/*/*")
	names := []string{}
	for _, f := range files {
		if len(registry.Instances([]client.File{f})) > 0 {
			names = append(names, path.Base(path.Dir(f.Path)))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (ex *execution) service(name string) (found []instance, err error) {
	if name == "" || strings.ContainsAny(name, "/*?") {
		return nil, fmt.Errorf("service %q: not the name of a service", name)
	}
	files, err := ex.files(registry.Dir + "/" + name + "/*")
	for _, in := range registry.Instances(files) {
		host, port, _ := net.SplitHostPort(in.Addr) // a registration by hand may have any text as its address
		found = append(found, instance{in.Addr, host, port, in.Meta})
	}
	return found, err
}

// files reads the files that a path or glob means on the command line.
func (ex *execution) files(glob string) (found []client.File, err error) {
	files := fileset.Of(glob)
	if err := ex.addDependency(files); err != nil {
		return nil, err
	}
	for f, err := range files.Walk(ex.ctx, ex.db, client.AtRev(ex.rev)) {
		if err != nil {
			return nil, withPath(glob, err)
		}
		found = append(found, f)
	}
	return found, nil
}

// withPath adds the path to an error. It leaves transient errors unchanged.
func withPath(path string, err error) error {
	if err == nil || cli.IsUnreachable(err) {
		return err
	}
	return errors.New(path + ": " + cli.ErrorText(err))
}

// onlyGlob returns the files that match glob, without those below them.
func onlyGlob(glob string) fileset.Files { return fileset.Files{Globs: []string{glob}} }

// addDependency records that the result depends on files.
func (ex *execution) addDependency(files fileset.Files) error {
	key := strings.Join(files.Globs, "\n")
	if ex.isDependency[key] {
		return nil
	}
	if len(ex.dependencies) == maxReads {
		ex.dependencies = nil // too many to watch, so render retries after a delay
		return errTooManyReads
	}
	ex.isDependency[key] = true
	ex.dependencies = append(ex.dependencies, files)
	return nil
}
