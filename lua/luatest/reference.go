package luatest

import (
	_ "embed"
	"strings"
)

//go:embed introduction.txt
var introduction string

// Markdown is the page about tests: docs/reference/testing.md.
func Markdown() string {
	return "<!-- Generated from package lua/luatest; do not edit. Run: make generate -->\n\n" + strings.TrimSpace(introduction) + "\n" + Declare().Reference()
}
