package system

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"os"
	"path"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed file_tree.sh
var treeFunctions string

// treeStep is the work on one path of a tree.
type treeStep struct {
	call    treeCall
	name    string // relative to the tree
	target  string
	content content
}

// treeCall is a function of file_tree.sh with its settings. Adjacent steps in one directory share equal calls.
type treeCall struct{ function, owner, mode string }

// treeBatch makes adjacent changes of a tree with one command, which the first of these changes runs.
type treeBatch struct {
	root, enter  string
	steps        []treeStep
	script, data int // the approximate sizes of the command and of its input
	done         bool
}

// treeBatcher puts the steps of a tree into batches. enter is the function of file_tree.sh that enters a directory.
type treeBatcher struct {
	root, enter string
	open        *treeBatch
}

// add returns the Apply function of a step.
func (b *treeBatcher) add(s treeStep) func(context.Context, module.Target) error {
	const mostData, perStep = 4 << 20, 64
	if b.open == nil || b.open.script > commandBytes || b.open.data > mostData {
		b.open = &treeBatch{root: b.root, enter: b.enter}
	}
	b.open.steps = append(b.open.steps, s)
	b.open.script += len(s.name) + len(s.target) + perStep
	b.open.data += int(s.content.size)
	return b.open.apply
}

// endBatch keeps later steps behind a change that is made on its own.
func (b *treeBatcher) endBatch() { b.open = nil }

func (b *treeBatch) apply(ctx context.Context, t module.Target) error {
	if b.done {
		return nil
	}
	input, err := b.readInput()
	if err != nil {
		return module.Untouched(err)
	}
	script := safefile.Script("change a tree", treeFunctions+b.calls())
	c := transport.Command{Script: script, Argv: []string{b.root}, Stdin: input, Timeout: limit(ctx, treeTimeout)}
	if err := alter(ctx, t, c); err != nil {
		return fmt.Errorf("%s may be partly changed: %w", b.root, err)
	}
	b.done = true
	return nil
}

// calls is the shell text of the steps.
func (b *treeBatch) calls() string {
	const leave = "\nsettle \"$PWD\" || exit\nfi\n"
	var text strings.Builder
	for i, s := range b.steps {
		dir, name := path.Split("/" + s.name)
		moves := i == 0 || path.Dir(s.name) != path.Dir(b.steps[i-1].name)
		if moves && i > 0 {
			text.WriteString(leave)
		}
		if moves {
			fmt.Fprintf(&text, "if %s %s; then", b.enter, shellescape.Quote(strings.TrimSuffix(dir, "/")))
		}
		if moves || s.call != b.steps[i-1].call {
			fmt.Fprintf(&text, "\nnew_owner=%s new_mode=%s\n%s", shellescape.Quote(s.call.owner), shellescape.Quote(s.call.mode), s.call.function)
		}
		text.WriteString(" " + shellescape.Quote("./"+name))
		if s.target != "" {
			text.WriteString(" " + shellescape.Quote(s.target))
		}
	}
	return text.String() + leave
}

// readInput collects the contents in the form that write_files reads.
func (b *treeBatch) readInput() (input []byte, err error) {
	for _, s := range b.steps {
		text := s.content.text
		if local := s.content.local; local != "" {
			if text, err = os.ReadFile(local); err != nil {
				return nil, err
			}
			if textContent(text, false).sum != s.content.sum {
				return nil, fmt.Errorf("%s changed while it was being uploaded", local)
			}
		}
		if s.content.given {
			input = fmt.Appendf(input, "%d\n%s.\n", len(text), text)
		}
	}
	return input, nil
}

// byDirectory orders relative names so that those of one directory are adjacent, and follow that directory.
func byDirectory(a, b string) int {
	dirA, _ := path.Split(a)
	dirB, _ := path.Split(b)
	return cmp.Or(cmp.Compare(dirA, dirB), cmp.Compare(a, b))
}
