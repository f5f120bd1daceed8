package health

import (
	"cmp"

	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// judgeTrust adds the files and keys that nodes do not enforce.
func (a Advisor) judgeTrust(v *Verdict, views []View) {
	for _, view := range views {
		for _, p := range view.Status.GetTrustProblems() {
			if a.OnlyNodes && trust.Kind(p.GetKind()) == trust.ReloadNeeded {
				continue // the rolling restart is about to apply the file
			}
			detail := cmp.Or(p.GetDetail(), "see its log")
			if trust.Kind(p.GetKind()) == trust.FetchFailing {
				v.Notes = append(v.Notes, view.Name+" cannot fetch the keys for "+p.GetSetting()+", and accepts only tokens with known keys: "+shellword.Prose(detail))
				continue
			}
			code, what, todo := describeTrust(trust.Kind(p.GetKind()), p.GetSetting())
			v.addf(code, view.Name, todo, "%s %s: %s", view.Name, what, detail)
		}
	}
}

func describeTrust(kind trust.Kind, setting string) (code Code, what, todo string) {
	const issuer = "check the issuer and this node's route to it; see docs/runbooks/issuer.md"
	switch kind {
	case trust.FileRefused:
		return ConfigNotActive, "refuses a file of " + setting + ", and keeps its previous contents", "correct the file; the node cannot restart until then"
	case trust.ReloadRefused:
		return ConfigNotActive, "refused its last reload, and keeps its previous settings and grants", "correct what `leaderd config check` reports, and reload again"
	case trust.ReloadNeeded:
		return ConfigNotActive, "has not reloaded its configuration", "run `leaderd config check` on the file, and send the node SIGHUP"
	case trust.KeysMissing:
		return IssuerKeys, "has no keys for " + setting + ", and accepts none of its tokens", issuer
	case trust.KeysOld:
		return IssuerKeys, "has old keys for " + setting + ", which may have been withdrawn",
			"to revoke them, publish a new key, remove the issuer, or discard the stored keys; otherwise " + issuer
	case trust.KeysNotStored:
		return IssuerKeys, "has no usable copy of the keys for " + setting + " on its disk", "check the data directory; see docs/runbooks/issuer.md"
	}
	return ConfigNotActive, "reports " + string(kind) + " for " + setting, "read its log"
}
