package signing

import "fmt"

// Reason says why a token was refused. The set of reasons is fixed, so a Reason can label a metric.
type Reason string

// These are the reasons for refusing a token.
const (
	Malformed   Reason = "malformed"        // not a JWT, or a JWT of another type
	Algorithm   Reason = "algorithm"        // signed with anything but EdDSA, or not signed
	UnknownKey  Reason = "unknown-key"      // no published key has its key id
	Signature   Reason = "signature"        // forged or altered
	Expired     Reason = "expired"          // the leader must request a new token
	NotYetValid Reason = "not-yet-valid"    // issued in the future: a clock is wrong
	Foreign     Reason = "foreign"          // issued by another cluster
	WrongClaims Reason = "claims"           // correctly signed, but a claim is out of range
	NoKeys      Reason = "keys-unavailable" // no keys were fetched yet, so the token was not checked
)

// TokenError reports why a token was refused.
type TokenError struct {
	Reason  Reason
	Field   string // the header field or claim at fault, if any
	Message string // what is wrong, and the remedy
}

func (e *TokenError) Error() string {
	if e.Field != "" {
		return fmt.Sprintf("leadership token refused (%s): %s: %s", e.Reason, e.Field, e.Message)
	}
	return fmt.Sprintf("leadership token refused (%s): %s", e.Reason, e.Message)
}

func refuse(reason Reason, field, format string, args ...any) *TokenError {
	return &TokenError{Reason: reason, Field: field, Message: fmt.Sprintf(format, args...)}
}
