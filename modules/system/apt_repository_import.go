package system

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
)

// readFiles reads the text files that match patterns of the shell.
func readFiles(ctx context.Context, conn transport.Conn, patterns string) (pve.SourceFiles, error) {
	answers, err := frame.Ask(ctx, conn, frame.Command(probeLimit, frame.Read{
		Name: "files", Seconds: 10, Command: `sh -c 'for f in ` + patterns + `; do [ ! -s "$f" ] || grep -H "" "$f" || exit; done'`,
	}))
	if err == nil && answers.Get("files").RC != 0 {
		err = fmt.Errorf("cannot read %s: %s", patterns, oneLine(string(answers.Get("files").Text)))
	}
	if err != nil {
		return nil, err
	}
	return pve.ParseSourceFiles(answers.Get("files").Text), nil
}

// Existing implements object.Source.
func (aptRepositoryModule) Existing(ctx context.Context, node string, conn transport.Conn) (tasks []object.Declared, err error) {
	files, err := readFiles(ctx, conn, sourcesDir+"*.sources /etc/apt/keyrings/*.asc")
	for _, file := range sortedPaths(files) {
		fields, own := strings.CutPrefix(files[file], ownSource)
		if !own {
			continue
		}
		a := aptRepositoryArgs{Name: strings.TrimSuffix(path.Base(file), ".sources")}
		task := object.Declared{Name: a.Name + "_" + node, Args: []object.Arg{{Name: "name", Value: cty.StringVal(a.Name)}}}
		for line := range strings.Lines(fields) {
			field, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			if field == "Signed-By" && value == a.keyring() {
				field, value = map[bool]string{false: "key"}[strings.Contains(fields, "X-Key-URL")], files[value]
			}
			if arg := argumentOfField[field]; arg != "" {
				task.Args = append(task.Args, object.Arg{Name: arg, Value: cty.StringVal(value)})
			}
		}
		if shownSources(fields) != fields {
			task.Args, task.Notes = nil, []string{fmt.Sprintf("not imported: %s of %s, which contains credentials", file, node)}
		}
		tasks = append(tasks, task)
	}
	return tasks, err
}

var argumentOfField = map[string]string{
	"URIs": "uris", "Suites": "suites", "Components": "components", "Architectures": "architectures", "key": "key",
	"Signed-By": "signed_by", "X-Key-URL": "key_url", "X-Key-Fingerprint": "fingerprint",
}
