package remedy

// Place has the --limit and --from of a resume.
type Place struct {
	Limit []string
	From  string
}

// Flags repeats them in a suggested command. Once the resume has begun, another --from would repeat its work.
func (p Place) Flags(begun bool) string {
	flags := Flags("--limit", p.Limit)
	if p.From != "" && !begun {
		flags += Flags("--from", []string{p.From})
	}
	return flags
}
