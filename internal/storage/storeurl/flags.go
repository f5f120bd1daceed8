package storeurl

// Flags returns the flags of omnirelay that select the same registry as a URL and a registry option, without the password.
func Flags(text, option string) []string {
	flags := []string{"--store", Redact(text)}
	if name := RegistryName(option); name != "" {
		flags = append(flags, "--registry", name)
	}
	return flags
}
