// Package manual finds pages and sections of the manual, by path or by words.
package manual

import (
	"cmp"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// pageOrder decides between pages of the same name, and between equal matches: an admin's jobs come first.
var pageOrder = []string{"guides/recipes.md", "README.md", "guides/*.md", "reference/*.md", "*.*", "reference/modules/*.md"}

// changelogPage is beside the README, and not in docs/.
const changelogPage = "CHANGELOG.md"

// problemsPage has a section for each check.
const problemsPage = "docs/reference/troubleshooting.md"

// otherNames lead from what users type, in lower case, to the short name of a page.
var otherNames = map[string]string{"changelog": "CHANGELOG", "updating": "CHANGELOG"}

// fillers are the words of a question that say nothing about its subject. The stem of "has" would be "HA".
var fillers = strings.Fields("a an the my i how do does can to in on of for is what why when if from with one up has")

const (
	// headingWeight is what a word counts in a heading or a file name. In the text it counts 1.
	headingWeight = 4
	// symptomWeight is what a word counts in the sentence that describes a problem.
	symptomWeight = 3
	// saturation is the count at which a word gets half of its highest score.
	saturation = 4
)

var (
	heading       = lazy.Compile(`^(#+) (.+)`)
	notInAnchor   = lazy.Compile(`[^\pL\pN_ -]`)
	aroundName    = lazy.Compile(`^(.*docs/|[./]+)|\.md|[.,;:/)]+$`)
	forDevelopers = lazy.Compile(`^(adr|internals|architecture)([/#]|$)`)
	howTo         = lazy.Compile(`guides/|modules/`)
	wordPattern   = lazy.Compile(`[\pL\pN]+`)
	link          = lazy.Compile(`\[([^\[\]]+)\]\(([\w./-]*)(#[\w-]+)?\)`)
	html          = lazy.Compile(`(<!--.*-->|<a id="[^"]*"></a>)\n?`)
	formerly      = lazy.Compile(`<!-- formerly (.+) -->`)
	tableRule     = lazy.Compile(`\|-[-|]+`)
	tableRow      = lazy.Compile(`(?m)^\| .*\|$`)
)

// Section is a heading with all text below it. The section without an anchor is the whole page.
type Section struct {
	Page    string `json:"page"`             // docs/guides/recipes.md
	Anchor  string `json:"anchor,omitempty"` // #skip-a-node
	Heading string `json:"heading"`
	Text    string `json:"text,omitempty"`

	level int
	lead  string // the text before the next heading of any level
	// former has the short names of the removed pages that this section replaces, because releases have printed their paths.
	// A comment below the heading lists them: <!-- formerly guides/add-node guides/retire-node -->
	former []string
}

// Manual is the sections of all pages.
type Manual []*Section

// Load splits the embedded pages, which cannot fail to be read. It drops their comments and anchors, which only a browser hides.
func Load(files fs.FS, changelog string) (all Manual) {
	var names []string
	for _, pattern := range pageOrder {
		found, _ := fs.Glob(files, pattern) // the patterns are valid
		names = lists.AppendNew(names, found...)
	}
	for _, name := range names {
		text, _ := fs.ReadFile(files, name)
		all = append(all, split("docs/"+name, string(text))...)
	}
	all = append(all, split(changelogPage, changelog)...)
	for _, s := range all {
		if comment := formerly.FindStringSubmatch(s.lead); comment != nil {
			s.former = strings.Fields(comment[1])
		}
		s.Text, s.lead = html.ReplaceAllString(s.Text, ""), html.ReplaceAllString(s.lead, "")
	}
	return all
}

func split(page, text string) []*Section {
	current := &Section{Page: page, Text: text, lead: text}
	all := []*Section{current}
	rest, inCode := text, false
	for line := range strings.Lines(text) {
		inCode = inCode != strings.HasPrefix(line, "```")
		switch match := heading.FindStringSubmatch(line); {
		case inCode || match == nil:
		case match[1] == "#":
			current.Heading = match[2]
		default:
			// Each section has the rest of the page until a heading ends it.
			current.lead = strings.TrimSuffix(current.lead, rest)
			current = &Section{Page: page, Anchor: anchorOf(match[2]), Heading: match[2], Text: rest, level: len(match[1]), lead: rest}
			for _, earlier := range all {
				if earlier.level >= current.level {
					earlier.Text = strings.TrimSuffix(earlier.Text, rest)
				}
			}
			all = append(all, current)
		}
		rest = rest[len(line):]
	}
	return all
}

// anchorOf follows GitHub, so that the pages' links work here too.
func anchorOf(title string) string {
	return "#" + strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}

// shortName reduces a path, as a message, a link or a package has it, to its part below docs/ without ".md".
func shortName(name string) string { return aroundName.ReplaceAllString(name, "") }

// IsForDevelopers reports whether a path names one of the pages that only pxrun's source has.
func IsForDevelopers(name string) bool {
	return strings.ContainsAny(name, "./") && forDevelopers.MatchString(shortName(name))
}

// Name is a short name by which Find finds the section.
func (s *Section) Name() string { return shortName(s.Page) + s.Anchor }

// Find returns the page or section with that path. Leading folders and ".md" are optional, and a folder means its index.
// If no heading has the anchor, Find returns the whole page. For a removed page, it returns the section that replaces the page.
func (m Manual) Find(name string) (*Section, bool) {
	wanted := "/" + cmp.Or(otherNames[strings.ToLower(shortName(name))], shortName(name))
	section, found := lists.Find(m, func(s *Section) bool {
		own := "/" + s.Name()
		return strings.HasSuffix(own, wanted) || strings.HasSuffix(own, path.Join(wanted, "README"))
	})
	if found {
		return section, true
	}
	if page, _, hasAnchor := strings.Cut(name, "#"); hasAnchor {
		return m.Find(page)
	}
	return lists.Find(m, func(s *Section) bool {
		return slices.ContainsFunc(s.former, func(former string) bool { return strings.HasSuffix("/"+former, wanted) })
	})
}

// Search returns the sections that have any word of the query, the best first.
// As in BM25, a rare word weighs more, and each repetition of a word adds less.
func (m Manual) Search(query string) []*Section {
	occurrences := map[string][]*Section{}
	for _, s := range m {
		names := append([]string{s.Heading, path.Base(s.Page)}, lists.Map(s.former, path.Base)...)
		for _, word := range stems(strings.Repeat(strings.Join(names, " ")+" ", headingWeight) + s.symptom() + s.lead) {
			occurrences[word] = append(occurrences[word], s)
		}
	}
	scores := map[*Section]float64{}
	for _, word := range stems(query) {
		counts := map[*Section]float64{}
		for _, s := range occurrences[word] {
			counts[s]++
		}
		rarity := math.Log1p(float64(len(m)) / float64(len(counts)))
		for s, count := range counts {
			scores[s] += s.weight() * rarity * count / (count + saturation)
		}
	}
	found := lists.Filter(m, func(s *Section) bool { return s.Heading != "" && scores[s] > 0 })
	slices.SortStableFunc(found, func(a, b *Section) int { return cmp.Compare(scores[b], scores[a]) })
	return found
}

// symptom repeats the sentence that describes a problem, because the heading is only a check's name.
func (s *Section) symptom() string {
	if s.Page != problemsPage || s.Anchor == "" {
		return ""
	}
	isSentence := func(paragraph string) bool { return strings.HasSuffix(paragraph, ".") }
	return strings.Repeat(lists.First(strings.Split(s.lead, "\n\n"), isSentence)+" ", symptomWeight-1)
}

// weight prefers the pages that show how to do a job.
func (s *Section) weight() float64 {
	if howTo.MatchString(s.Page) {
		return 1.15
	}
	return 1
}

func stems(text string) []string {
	words := wordPattern.FindAllString(strings.ToLower(text), -1)
	return lists.Map(lists.Without(words, fillers...), stem)
}

// stem lets "skipping nodes" match "Skip a node".
func stem(word string) string {
	for _, ending := range []string{"s", "ing", "ed", "ion", "ally", "e"} {
		if len(word) > len(ending)+1 {
			word = strings.TrimSuffix(word, ending)
		}
	}
	if last := len(word) - 1; last > 2 && word[last] == word[last-1] {
		word = word[:last]
	}
	return word
}

// Plain is the text for a terminal: each link names its target as Find takes it, and tables are lists, which can be wrapped.
func (s *Section) Plain() string {
	text := tableRow.ReplaceAllStringFunc(tableRule.ReplaceAllString(s.Text, ""), func(row string) string {
		return "- " + strings.ReplaceAll(strings.Trim(row, "| "), " | ", "\n    - ")
	})
	return link.ReplaceAllStringFunc(text, func(written string) string {
		parts := link.FindStringSubmatch(written)
		label, file, anchor := parts[1], parts[2], parts[3]
		if file == "" {
			return label
		}
		target := path.Join(path.Dir(s.Page), file) + anchor
		if IsForDevelopers(target) {
			target += " in pxrun's source"
		}
		return label + " (" + target + ")"
	})
}
