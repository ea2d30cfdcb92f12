package lua_test

import (
	_ "embed"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
)

var (
	//go:embed testdata/programs/grammar.txt
	grammarText string
	//go:embed testdata/programs/prelude.lua
	prelude string

	ruleReference = regexp.MustCompile(`<([A-Za-z.]+)(?:\*(\d+))?>`)
	twoSpellings  = regexp.MustCompile(`«(.*?)¦(.*?)»`)
)

// grammar has the alternatives of each rule. Its file explains the notation.
type grammar map[string][]string

func readGrammar() grammar {
	rules, name := grammar{}, ""
	for line := range strings.Lines(grammarText) {
		if strings.HasPrefix(line, " ") {
			rules[name] = append(rules[name], strings.Split(strings.TrimSpace(line), " | ")...)
		} else {
			name = strings.TrimSpace(line)
		}
	}
	return rules
}

// program writes the program of a seed, for pxrun and for Lua 5.1.
func (g grammar) program(seed uint64) (ours, theirs string) {
	w := programWriter{rules: g, random: rand.New(rand.NewPCG(seed, 0))}
	w.expand("program", surroundings{depth: 8 + int(seed%5)})
	text := w.text.String()
	return prelude + twoSpellings.ReplaceAllString(text, "$1"), prelude + twoSpellings.ReplaceAllString(text, "$2")
}

// surroundings say what may be written at a place.
type surroundings struct {
	depth        int // how many more rules may nest before the first alternatives are taken
	inLoop       bool
	hasVarargs   bool
	inExpression bool
}

func (s surroundings) inside(rule string) surroundings {
	s.depth--
	switch rule {
	case "body", "capture":
		s.inLoop, s.hasVarargs = false, false
	case "varbody", "varprobe":
		s.inLoop, s.hasVarargs = false, true
	case "loop":
		s.inLoop = true
	case "unbroken":
		s.inLoop = false
	case "function":
		s.inExpression = true
	}
	return s
}

func (s surroundings) allow(alternative string) bool {
	strayVarargs := !s.hasVarargs && strings.Contains(alternative, "<...>")
	strayBreak := !s.inLoop && strings.Contains(alternative, "<jump>")
	return !strayVarargs && !strayBreak
}

type programWriter struct {
	rules  grammar
	random *rand.Rand
	text   strings.Builder
}

func (w *programWriter) expand(rule string, around surroundings) {
	around = around.inside(rule)
	lineEnd := "\n"
	if around.inExpression {
		lineEnd = " "
	}
	chosen := strings.ReplaceAll(w.choose(rule, around), "¶", lineEnd)
	for _, reference := range ruleReference.FindAllStringSubmatch(chosen, -1) {
		before, after, _ := strings.Cut(chosen, reference[0])
		w.text.WriteString(before)
		times, _ := strconv.Atoi(reference[2])
		for range max(times, 1) {
			w.expand(reference[1], around)
		}
		chosen = after
	}
	w.text.WriteString(chosen)
}

func (w *programWriter) choose(rule string, around surroundings) string {
	alternatives := w.rules[rule]
	for {
		drawn := alternatives[w.random.IntN(len(alternatives))]
		if around.depth < 0 && ruleReference.MatchString(drawn) {
			return alternatives[0]
		}
		if around.allow(drawn) {
			return drawn
		}
	}
}
