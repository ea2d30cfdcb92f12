package pkgarchive

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Outline returns the host's upgrades for a snapshot, and the installed versions of their packages. It leaves out
// relations, which name what a snapshot lacks, and foreign architectures.
func (h Host) Outline() (records []Record, versions map[string]string) {
	versions = map[string]string{}
	for _, r := range h.upgrades() {
		r.Entries = lists.Filter(r.Entries, func(e Entry) bool { return bare(e.Name) == e.Name })
		for i, e := range r.Entries {
			r.Entries[i].Old = Package{Version: e.Old.Version, Source: e.Old.Source, Auto: e.Old.Auto}
			if now := h.installed[e.Name].Version; now != "" {
				versions[e.Name] = now
			}
		}
		records = append(records, r)
	}
	return records, versions
}

// Files are those of the record's folder by their paths, with stand-ins for the archives.
func (r Record) Files(archive func(Entry) string) map[string]string {
	dir := r.Path() + "/"
	note, _ := json.Marshal(r.Note) //nolint:errchkjson // only strings
	files := map[string]string{dir + "record.json": string(note) + "\n"}
	for _, start := range r.Starts {
		files[dir+"begun"] += fmt.Sprintln(start.At, start.Kernel, start.Run)
	}
	if r.RollbackBegun {
		files[dir+"back"] = ""
	}
	for _, e := range r.Entries {
		file := dir + e.File()
		if slices.Contains(r.Archives, e.File()) {
			files[file], files[file+".local"] = archive(e), ""
			files[file+".sum"] = fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(files[file])), file)
		}
	}
	return files
}
