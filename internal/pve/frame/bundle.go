package frame

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// A bundle is a read that prints many files with one cat. Before each file, cat is given a path that does not exist.
// Its message about that path separates the files, and no file can imitate it, because the path contains the nonce:
//
//	cat: /proc/<nonce>/<name of the read>/<path>: No such file or directory
//	…the file, or cat's message about it…
//	cat: /proc/<nonce>/-: No such file or directory
//	…the files of pmxcfs that exist now, one on a line…
const (
	bundlePrefix = "-files"
	bundleEnd    = "-"
	notFound     = ": No such file or directory\n"
)

// listPresent defines the shell function that prints the last part of a bundle.
const listPresent = `list_present() { for FILE in "$@"; do if [ -e "$FILE" ] || reappears "$FILE"; then echo "$FILE"; fi; done; }
`

var plainFileRead = lazy.Compile(`^\w+ cat /[\w./-]+$`)

func (r Read) isPlainFile() bool {
	return r.condition() == "" && strings.HasPrefix(r.Command, "cat ") && plainFileRead.MatchString(r.Name+" "+r.Command)
}

// bundleFiles replaces the plain files among the reads of a worker with one bundle. The bundle takes the place of the first
// file of pmxcfs, or else of the first file.
func bundleFiles(reads []Read) (remaining, files []Read) {
	var others []Read
	place, hasPmxcfs := 0, false
	for _, r := range reads {
		if !r.isPlainFile() {
			others = append(others, r)
			continue
		}
		if len(files) == 0 || (r.Pmxcfs && !hasPmxcfs) {
			place, hasPmxcfs = len(others), r.Pmxcfs
		}
		files = append(files, r)
	}
	if len(files) < 2 {
		return reads, nil
	}
	return slices.Insert(others, place, Read{Name: bundlePrefix + files[0].Name}), files
}

// inlineBundle returns the shell function that prints a bundle.
func inlineBundle(files []Read) inlined {
	var arguments, replaceable strings.Builder
	for _, r := range files {
		path := strings.TrimPrefix(r.Command, "cat ")
		fmt.Fprintf(&arguments, ` "/proc/$N/%s%s" %s`, r.Name, path, path)
		if r.Pmxcfs {
			replaceable.WriteString(" " + path)
		}
	}
	definition := fmt.Sprintf("bundle() { cat%s \"/proc/$N/%s\"; list_present%s; }\n", &arguments, bundleEnd, &replaceable)
	return inlined{definition, "bundle"}
}

// unbundle replaces the answer of each bundle with the answers of its files. It reports whether every file has one.
func unbundle(answers map[string]Answer, nonce string) (complete bool) {
	complete = true
	for name, bundle := range answers {
		if strings.HasPrefix(name, bundlePrefix) {
			delete(answers, name)
			complete = addBundledFiles(answers, bundle, nonce) && complete
		}
	}
	return complete
}

// addBundledFiles adds the answers of one bundle. It leaves out a file that must be read again on its own: one that
// pmxcfs was replacing, or any file if this cat prints its messages in another form or order.
func addBundledFiles(answers map[string]Answer, bundle Answer, nonce string) (complete bool) {
	parts := bytes.Split(bundle.Text, []byte("cat: /proc/"+nonce+"/"))
	if len(parts) < 2 || len(parts[0]) > 0 {
		return false
	}
	last := parts[len(parts)-1]
	present, ended := bytes.CutPrefix(last, []byte(bundleEnd+notFound))
	finished := ended && bundle.RC == 0
	complete = finished
	for _, part := range parts[1 : len(parts)-1] {
		file, ok := parseBundledFile(part)
		mayExist := !finished || bytes.Contains(present, []byte(file.path+"\n"))
		if !ok || (file.RC != 0 && mayExist) {
			complete = false
			continue
		}
		answers[file.name] = file.Answer
	}
	if file, ok := parseBundledFile(last); ok && bundle.Hung() {
		answers[file.name] = Answer{Text: file.Text, RC: bundle.RC}
	}
	return complete
}

// bundledFile is the part of a bundle that answers one read.
type bundledFile struct {
	Answer
	name, path string
}

func parseBundledFile(part []byte) (file bundledFile, ok bool) {
	head, text, _ := bytes.Cut(part, []byte("\n"))
	label, isSeparator := strings.CutSuffix(string(head)+"\n", notFound)
	name, path, hasPath := strings.Cut(label, "/")
	file = bundledFile{Answer: Answer{Text: text}, name: name, path: "/" + path}
	if bytes.Contains(text, []byte("cat: "+file.path+": ")) {
		file.RC = 1
	}
	return file, isSeparator && hasPath
}
