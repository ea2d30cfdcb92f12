package transport

import (
	"strconv"

	"github.com/pxrun/pxrun/internal/base/safefile"
)

var putScript = safefile.Script("write a file", `replace "$@"`)

// Command is the far end of Put. It reads Size bytes of content from standard input.
func (f File) Command() Command {
	mode, owner := "", ""
	switch {
	case f.Mode != 0:
		mode = safefile.FormatMode(f.Mode)
	case f.Secret:
		mode = "new=0600"
	}
	if f.Owner != "" || f.Group != "" {
		owner = f.Owner + ":" + f.Group
	}
	return Command{Script: putScript, Argv: []string{f.Path, strconv.FormatInt(f.Size, 10), mode, owner}, Mutates: true}
}
