package main

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"
)

var (
	licenseName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying)([-._].*)?$`)
	noticeName  = regexp.MustCompile(`(?i)^(notice|patents|copyright)(\.txt|\.md)?$`)
)

// licenses has the terms of everything in the binary: pxrun's own if it has any, Go's, and those of each linked module.
func licenses(ctx context.Context, build *buildinfo.BuildInfo) ([]byte, error) {
	text, err := os.ReadFile("LICENSE")
	if errors.Is(err, fs.ErrNotExist) {
		text = []byte("The source of pxrun states no licence.\n")
	} else if err != nil {
		return nil, err
	}
	text = append(text, "\npxrun contains the following software. To get the source of a module, run:\n  go mod download -json MODULE@VERSION\n"...)
	goroot, err := output(exec.CommandContext(ctx, "go", "env", "GOROOT"))
	if err != nil {
		return nil, err
	}
	terms, err := fs.ReadFile(os.DirFS(goroot), "LICENSE")
	if err != nil {
		return nil, fmt.Errorf("%s: %w; use a toolchain from go.dev, which has its licence", goroot, err)
	}
	text = fmt.Appendf(text, "\n==== The Go runtime and standard library, %s\n\n%s", build.GoVersion, terms)

	args := []string{"list", "-m", "-f", "{{.Path}}@{{.Version}} {{.Dir}}", build.Main.Path}
	for _, m := range build.Deps {
		args = append(args, m.Path)
	}
	list, err := output(exec.CommandContext(ctx, "go", args...))
	if err != nil {
		return nil, err
	}
	dirs := map[string]string{}
	for line := range strings.SplitSeq(list, "\n") {
		id, dir, _ := strings.Cut(line, " ")
		dirs[id] = dir
	}
	for _, m := range build.Deps {
		id := m.Path + "@" + m.Version
		if dirs[id] == "" {
			return nil, fmt.Errorf("the source of %s is missing: build the binary from this tree", id)
		}
		if terms, err = moduleTerms(os.DirFS(dirs[id])); err != nil {
			return nil, fmt.Errorf("%s: %w", id, err)
		}
		text = fmt.Appendf(text, "\n==== %s\n%s", id, terms)
	}
	return text, nil
}

// moduleTerms also looks into subfolders, where code from other authors has its own licence.
func moduleTerms(module fs.FS) (text []byte, err error) {
	licensed := false
	err = fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		switch base := path.Base(name); {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (base == "testdata" || base[0] == '.' || base[0] == '_'):
			return fs.SkipDir
		case !d.IsDir() && path.Ext(base) != ".go" && (licenseName.MatchString(base) || noticeName.MatchString(base)):
			terms, err := fs.ReadFile(module, name)
			text, licensed = fmt.Appendf(text, "\n-- %s\n\n%s\n", name, terms), licensed || name == base && licenseName.MatchString(base)
			return err
		}
		return nil
	})
	if err == nil && !licensed {
		err = errors.New("no licence file")
	}
	return text, err
}

// apacheTerms is the body of the Apache licence. Copyright lines before and after it are not part of the match.
var apacheTerms = regexp.MustCompile(`(?is)Apache License\s+Version 2\.0, January 2004.*?` +
	`accepting\s+any\s+such\s+warranty\s+or\s+additional\s+liability\.(\s+END OF TERMS AND CONDITIONS)?`)

// withCommonLicenses refers to the text that every Debian system has, as Debian's policy asks (12.5).
func withCommonLicenses(text []byte) []byte {
	return apacheTerms.ReplaceAll(text, []byte("Apache License, Version 2.0: see /usr/share/common-licenses/Apache-2.0"))
}
