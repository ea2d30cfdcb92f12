package frame

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/forms"
)

// notUnderstood is the status of an answer that has an unknown form (EX_DATAERR). Its text is the error message.
const notUnderstood = 65

// judge compares each answer with its form. An answer that is not understood counts as a failed read.
func judge(raw map[string]Answer, reads []Read) Answers {
	a := Answers{byName: raw, corrected: map[string]Answer{}}
	for name, answer := range raw {
		family := familyOf(name, reads)
		clean, found := family.Judge(name, answer.RC, answer.Text)
		if unread, ok := lists.Find(found, func(u forms.Unread) bool { return !u.Partial }); ok {
			a.corrected[name] = Answer{Text: []byte(unread.Error.Error()), RC: notUnderstood}
		} else if len(clean) != len(answer.Text) {
			a.corrected[name] = Answer{Text: clean, RC: answer.RC}
		}
		a.unknown = append(a.unknown, found...)
		if raw["pmxcfs"].RC == 0 { // a broken pmxcfs fails many reads, and is reported once
			a.unknown = append(a.unknown, family.Failure(name, answer.RC, answer.Text)...)
		}
	}
	slices.SortStableFunc(a.unknown, func(x, y forms.Unread) int { return cmp.Compare(x.Read, y.Read) })
	return a
}

func familyOf(name string, reads []Read) forms.Family {
	return lists.First(reads, func(r Read) bool { return r.Name == name }).Family
}

// NotUnderstood lists the output that has an unknown form, and the reads that have failed.
func (a Answers) NotUnderstood() forms.List { return a.unknown }
