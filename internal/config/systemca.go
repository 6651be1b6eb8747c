package config

// SystemCAFile returns the path of the system's bundle of CA certificates, or "" if there is none.
func SystemCAFile() string {
	for _, path := range systemAuthorities {
		if stamp(path) != "" {
			return path
		}
	}
	return ""
}
