package siteimport

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

const (
	// handyLines is the length up to which one file is easier to read than several.
	handyLines = 500
	// partSize leaves the file of a topic room to grow, and maxTaskSize leaves room for the runbook around a task.
	partSize    = budget.MaxFileSize / 2
	maxTaskSize = budget.MaxFileSize - 1<<10
)

// Site is an imported site as one text of any size, with the notes on what it leaves out.
type Site struct {
	Text  string
	Notes []string
	// Modules say which runbook takes their tasks.
	Modules []module.Module
}

// Readable reports whether pxrun can read the site as one file.
func (s Site) Readable() bool { return len(s.Text) <= budget.MaxFileSize }

// Handy reports whether people can.
func (s Site) Handy() bool {
	return len(s.Text) <= partSize && strings.Count(s.Text, "\n") <= handyLines
}

// Whole is the site as one file. It ends with the notes, if they fit.
func (s Site) Whole() string {
	if whole := s.Text + s.noted("\n# Notes of the import:\n", "# - "); len(whole) <= budget.MaxFileSize {
		return whole
	}
	return s.Text
}

func (s Site) noted(title, mark string) string {
	var b strings.Builder
	for _, note := range s.Notes {
		if !secret.InText(note) {
			b.WriteString(title + mark + strings.Join(strings.Fields(note), " ") + "\n")
			title = ""
		}
	}
	return b.String()
}

var (
	bookStart = lazy.Compile(`(?m)^runbook "site" \{\n(  cluster = .*\n)\n`)
	taskStart = lazy.Compile(`(?m)^  (?:# )?task "(\w+)"`)
)

// Split is the site as files by their names: main, and those that start with prefix. Each run of tasks of one topic becomes
// a runbook in a file, which the runbook site uses in their place. So the tasks keep their order.
func (s Site) Split(main, prefix string) (map[string]string, error) {
	start := bookStart.FindStringSubmatch(s.Text)
	if start == nil {
		return nil, errors.New("the site is too large for one file, and cannot be split because it has no tasks; import only a part of the cluster")
	}
	before, tasks, _ := strings.Cut(s.Text, start[0])
	tasks, after, _ := strings.Cut(tasks, "\n}\n")
	site, cluster := before+strings.TrimSuffix(start[0], "\n")+"plain_names = true\n", start[1]
	books, parts := map[string]*strings.Builder{}, map[string]int{}
	var book *strings.Builder
	declared := traits.ByName(s.Modules)
	topic, last := "site", ""
	for task := range strings.SplitSeq(tasks, "\n\n") { // no task has an empty line
		if m := taskStart.FindStringSubmatch(task); m != nil {
			topic = cmp.Or(declared[m[1]].Import.Runbook, "settings")
		}
		if topic == "site" {
			site, last = site+"\n"+task+"\n", ""
			continue
		}
		if topic != last || book.Len()+len(task) > partSize {
			name := topic
			if parts[topic]++; parts[topic] > 1 {
				name = fmt.Sprint(topic, "_", parts[topic])
			}
			site += fmt.Sprintf("\ntask %q %[1]q {}\n", name)
			book, last = &strings.Builder{}, topic
			books[name] = book
			fmt.Fprintf(book, "runbook %q {\n%s", name, cluster)
		}
		book.WriteString("\n" + task + "\n")
	}
	files := map[string]string{main: string(hclwrite.Format([]byte(site + "}\n" + after)))}
	for name, book := range books {
		files[prefix+name+".hcl"] = book.String() + "}\n"
	}
	files[prefix+"import-notes.txt"] = cmp.Or(s.noted("", ""), "Nothing was omitted.\n")
	return files, nil
}
