package ceph

import "testing"

func TestParseDumpReadsStretchMode(t *testing.T) {
	for text, want := range map[string]bool{
		`{"osds":[]}`: false,
		`{"stretch_mode":{"stretch_mode_enabled":false,"stretch_bucket_count":0}}`:                        false,
		`{"stretch_mode":{"stretch_mode_enabled":true,"stretch_bucket_count":2,"stretch_mode_bucket":8}}`: true,
	} {
		m, err := ParseDump([]byte(text))
		if err != nil || m.Stretch != want {
			t.Errorf("%s: got %+v, %v; want Stretch = %v", text, m, err, want)
		}
	}
}
