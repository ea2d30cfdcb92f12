package main

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/app/manual"
)

const (
	program        = "bin/pxrun"
	docDir         = "share/doc/pxrun/"
	zshCompletion  = "share/zsh/site-functions/_pxrun"
	alertRulesFile = "share/pxrun/prometheus-alerts.yml"
)

//go:embed prometheus/alerts.yml
var alertRules []byte

var completions = map[string]string{"bash": "share/bash-completion/completions/pxrun", "zsh": zshCompletion, "fish": "share/fish/vendor_completions.d/pxrun.fish"}

// contents are the files below a prefix such as /usr. The binary is not run: it may be for another machine.
func contents(ctx context.Context, binary string, r release) (files tree, err error) {
	files = tree{alertRulesFile: alertRules}
	if files[program], err = os.ReadFile(binary); err != nil {
		return nil, err
	}
	for shell, name := range completions {
		var b bytes.Buffer
		if code := cli.Main([]string{"completion", shell}, cli.Streams{Out: &b, Err: os.Stderr, Now: time.Now}); code != 0 {
			return nil, fmt.Errorf("pxrun completion %s: exit %d", shell, code)
		}
		files[name] = b.Bytes()
	}
	addManPages(files, cli.Tree(), r)
	return files, addDocs(ctx, files)
}

// addDocs adds the users' manual and the examples. The developers' pages, and the files beside the examples' folders, need the source.
// In a clone it takes only tracked files: trying an example may leave plans and secrets beside it.
func addDocs(ctx context.Context, files tree) error {
	list, _ := exec.CommandContext(ctx, "git", "ls-files", "-z").Output() // empty outside a clone
	source, tracked := os.DirFS("."), strings.Split(string(list), "\x00")
	for _, root := range []string{"README.md", "CHANGELOG.md", "docs", "examples"} {
		if err := fs.WalkDir(source, root, func(name string, d fs.DirEntry, err error) error {
			needsSource := path.Dir(name) == "examples" || strings.HasPrefix(name, "docs/") && (path.Ext(name) == ".go" || manual.IsForDevelopers(name))
			if err == nil && d.Type().IsRegular() && !needsSource && (len(list) == 0 || slices.Contains(tracked, name)) {
				files[docDir+name], err = fs.ReadFile(source, name)
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}
