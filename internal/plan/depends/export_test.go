package depends

// Named lists the modules that the table names, with the arguments that it reads of them.
func Named() map[string][]string {
	all := map[string][]string{}
	for name, m := range makers {
		for _, module := range append([]string{name}, m.carries...) {
			all[module] = makers[module].names
		}
	}
	return all
}
