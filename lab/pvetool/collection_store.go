package pvetool

import (
	"cmp"
	"context"
	"crypto/sha1" //nolint:gosec // Proxmox's digests are SHA-1
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/vfs"
)

// ClusterFS is how a collection writes to /etc/pve.
type ClusterFS struct {
	Locked  func(ctx context.Context, v *vfs.View, messages io.Writer, id string, code func() error) error
	Replace func(v *vfs.View, name string, data []byte) error
}

// ErrModified refuses a write with an outdated digest.
var ErrModified = errors.New("detected modified configuration - file changed by other user? Try again.") // Proxmox's words

// Digest is the digest of a config file.
func Digest(text string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(text))) } //nolint:gosec // as above

// ReadSections reads a section config with its arrays, and its digest. A missing file is empty.
func ReadSections(v *vfs.View, file string) (sections []Section, digest string, err error) {
	return readSections(v, file, "")
}

var unindented = regexp.MustCompile(`(?m)^[^\s#]`)

// readSections puts a text before each header.
func readSections(v *vfs.View, file, header string) (sections []Section, digest string, err error) {
	data, err := v.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, "", err
	}
	text := unindented.ReplaceAllString(string(data), header+"$0")
	return parseSections(text, func(string) bool { return true }), Digest(string(data)), nil
}

// store answers the requests of a collection.
type store struct {
	Collection
	files ClusterFS
}

func (s store) read(v *vfs.View) (sections []Section, digest string, err error) {
	header := ""
	if s.Bare {
		header = s.bareHeader()
	}
	sections, digest, err = readSections(v, s.File, header)
	for _, builtin := range s.Builtin {
		if !slices.ContainsFunc(sections, func(have Section) bool { return have.ID == builtin.ID }) {
			values := map[string]string{}
			maps.Copy(values, builtin.Values)
			sections = append(sections, Section{Type: builtin.Type, ID: builtin.ID, Values: values})
		}
	}
	return sections, digest, err
}

func (s store) bareHeader() string { return slices.Collect(maps.Keys(s.Types))[0] + ": " }

func (s store) index(sections []Section, id string) int {
	return slices.IndexFunc(sections, func(have Section) bool { return have.ID == id && s.Types[have.Type] != nil })
}

func (s store) list(_ context.Context, r Request) (any, error) {
	sections, digest, err := s.read(r.Proc.View())
	slices.SortFunc(sections, func(a, b Section) int { return strings.Compare(a.ID, b.ID) })
	out := []Object{}
	for _, section := range sections {
		if s.Types[section.Type] == nil {
			continue
		}
		o := s.object(section)
		if s.Bare {
			o["digest"] = digest
		}
		if s.Show != nil {
			s.Show(r, o, true)
		}
		out = append(out, o)
	}
	return out, err
}

func (s store) get(_ context.Context, r Request) (any, error) {
	sections, digest, err := s.read(r.Proc.View())
	if err != nil {
		return nil, err
	}
	i := s.index(sections, r.Path[s.Key])
	if i < 0 {
		return nil, s.refusal("get", r.Path[s.Key])
	}
	o := s.object(sections[i])
	if s.ShowDigest {
		o["digest"] = digest
	}
	if s.Show != nil {
		s.Show(r, o, false)
	}
	return o, nil
}

func (s store) write(verb string) func(context.Context, Request) (any, error) {
	lock := "file-" + strings.NewReplacer("/", "_", ".", "_").Replace(strings.TrimPrefix(s.File, "/etc/pve/"))
	checkKey := s.KeyCheck
	if checkKey == nil {
		checkKey = ConfigID
	}
	return func(ctx context.Context, r Request) (any, error) {
		id := cmp.Or(r.Path[s.Key], r.Options.Values[s.Key])
		if problem := checkKey(id); problem != "" && verb == "create" {
			return nil, Invalid(s.Key, problem)
		}
		err := s.files.Locked(ctx, r.Proc.View(), r.Proc.Stderr, lock, func() error { return s.edit(ctx, r, verb, id) })
		if err != nil && s.Failed[verb] != "" {
			err = fmt.Errorf("%s: %w", s.Failed[verb], err)
		}
		return nil, err
	}
}

// edit carries out one write, under the lock.
func (s store) edit(ctx context.Context, r Request, verb, id string) error {
	v := r.Proc.View()
	sections, digest, err := s.read(v)
	if err != nil {
		return err
	}
	if given := r.Options.Values["digest"]; given != "" && given != digest {
		return ErrModified
	}
	at := s.index(sections, id)
	if exists := at >= 0; exists == (verb == "create") {
		return s.refusal(verb, id)
	}
	e := Edit{Verb: verb, Others: sections}
	if at >= 0 {
		e.Old = sections[at]
		e.Others = slices.Delete(sections, at, at+1)
		if err := s.loadSecrets(v, e.Old); err != nil {
			return err
		}
	}
	switch verb {
	case "create":
		at = len(sections)
		e.New, err = s.create(id, r.Options)
	case "set":
		e.New, err = s.update(e.Old, r.Options)
	default:
		e.New = Section{Type: e.Old.Type, ID: id}
	}
	if err == nil && s.Check != nil {
		err = s.Check(ctx, r, &e)
	}
	if err != nil {
		return err
	}
	if err := s.saveSecrets(v, e.New); err != nil {
		return err
	}
	if sections = e.Others; verb != "delete" {
		sections = slices.Insert(sections, min(at, len(sections)), e.New)
	}
	text := FormatSections(sections, s.required())
	if s.Bare {
		text = strings.ReplaceAll("\n"+text, "\n"+s.bareHeader(), "\n")[1:]
	}
	return s.replace(v, s.File, text)
}

func (s store) required() map[string][]string {
	required := map[string][]string{}
	for kind, options := range s.Types {
		for name, option := range options {
			if option.Required {
				required[kind] = append(required[kind], name)
			}
		}
	}
	return required
}

func (s store) replace(v *vfs.View, file, text string) error {
	if err := v.MkdirAll(path.Dir(file), 0o755); err != nil {
		return err
	}
	return s.files.Replace(v, file, []byte(text))
}

// SecretStore says where the secrets of a collection lie. One of its fields is set.
type SecretStore struct {
	// Files has a file for each secret option, with %s for the object's ID: "/etc/pve/priv/realm/%s.pw".
	Files map[string]string
	// Sections is a second section config with the same types and IDs.
	Sections string
}

// loadSecrets adds an object's secrets to its values.
func (s store) loadSecrets(v *vfs.View, section Section) error {
	for name, pattern := range s.Secrets.Files {
		data, err := v.ReadFile(fmt.Sprintf(pattern, section.ID))
		if err == nil && s.Types[section.Type][name].Secret {
			section.Values[name] = strings.TrimSuffix(string(data), "\n")
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if s.Secrets.Sections == "" {
		return nil
	}
	private, _, err := ReadSections(v, s.Secrets.Sections)
	if i := s.index(private, section.ID); i >= 0 {
		maps.Copy(section.Values, private[i].Values)
	}
	return err
}

// saveSecrets moves an object's secrets from its values to their store, and removes those that it no longer has.
func (s store) saveSecrets(v *vfs.View, section Section) error {
	secrets := map[string]string{}
	for name, value := range section.Values {
		if s.Types[section.Type][name].Secret {
			secrets[name] = value
			delete(section.Values, name)
		}
	}
	for name, pattern := range s.Secrets.Files {
		file := fmt.Sprintf(pattern, section.ID)
		if value, ok := secrets[name]; ok {
			if err := s.replace(v, file, value); err != nil {
				return err
			}
		} else if err := v.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if s.Secrets.Sections == "" {
		return nil
	}
	private, _, err := ReadSections(v, s.Secrets.Sections)
	if err != nil {
		return err
	}
	if i := s.index(private, section.ID); i >= 0 {
		private = slices.Delete(private, i, i+1)
	}
	if section.Values != nil {
		private = append(private, Section{Type: section.Type, ID: section.ID, Values: secrets})
	}
	return s.replace(v, s.Secrets.Sections, FormatSections(private, nil))
}
