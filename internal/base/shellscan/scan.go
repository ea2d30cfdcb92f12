package shellscan

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/pxrun/pxrun/internal/base/lists"
)

const (
	maxScript = 32 << 10 // bytes; the parser is recursive
	maxDepth  = 8        // of wrappers such as sudo and sh -c
	dynamic   = "…"      // replaces a part of a word that is only known at run time
)

// Script returns the first part of a shell script that is known to change the host, such as "systemctl stop", or "".
func Script(text string) string { return scanScript(text, 0) }

// Command is Script for a program and its arguments.
func Command(argv []string) string { return scanCommand(argv, 0) }

func scanScript(text string, depth int) (found string) {
	// A shell runs the statements before a syntax error, so those count.
	for stmt, err := range syntax.NewParser().StmtsSeq(strings.NewReader(text[:min(len(text), maxScript)])) {
		if err != nil {
			continue
		}
		syntax.Walk(stmt, func(node syntax.Node) bool {
			if found == "" {
				found = scanNode(node, depth)
			}
			return found == ""
		})
	}
	return found
}

func scanNode(node syntax.Node, depth int) string {
	switch node := node.(type) {
	case *syntax.CallExpr:
		argv := lists.Map(node.Args, func(word *syntax.Word) string { return literal(word.Parts) })
		return scanCommand(argv, depth)
	case *syntax.Redirect:
		if target := literal(node.Word.Parts); strings.Contains(node.Op.String(), ">") && persistent(target) {
			return node.Op.String() + " " + target
		}
	}
	return ""
}

func literal(parts []syntax.WordPart) string {
	var word strings.Builder
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			word.WriteString(part.Value)
		case *syntax.SglQuoted:
			word.WriteString(part.Value)
		case *syntax.DblQuoted:
			word.WriteString(literal(part.Parts))
		default:
			word.WriteString(dynamic)
		}
	}
	return word.String()
}
