// The messages of the HTTP API that several files use. The cluster keeps all integers below 2^53, so numbers are exact.

export interface Token {
  scope: string
  scopeKind: string
  leaderId: string
  process?: string
  term: number
  fenceToken: number
  labels: Record<string, string>
  address: string
}

export interface Grant {
  token: Token
  handOver?: { reason: string, final: boolean, preparing: boolean }
  prepare?: boolean
  opening?: boolean
  pacedRetry?: boolean
}

export interface View {
  revision: number
  live: boolean
  grants: Grant[]
  after: number
  position: number
  more: boolean
}

export interface Claim {
  scope: string
  fenceToken: number
}

export interface Opened {
  memberId?: string
  session: number
  revision: number
  ttl: string
  keepaliveInterval: string
  /** The node's estimate of the shortest safe TTL, such as `0.200s`. */
  safeTtl?: string | null
}

export interface Result {
  succeeded: boolean
  unstarted?: boolean
  error?: string
}

export type Outcome = Claim & Result

/** The fencing tokens under which the work of a service has failed. */
export interface Failures {
  failed?: number[]
}

export interface Resignation {
  givenUp?: Claim[]
  finished?: Outcome[]
  rests?: string[]
}

export interface Obstacle {
  kind: string
  detail: string
}

export interface WaitAnswer {
  reason?: Obstacle
  stop?: boolean
}

export interface Permission {
  attempts?: number
}

export interface KeyAnswer {
  verdict: string
  revision?: number
  forgottenKeys?: number
}

export interface TakeRequest {
  lock?: boolean
  open: object | undefined
  [field: string]: unknown
}

export interface TakeAnswer extends Permission, KeyAnswer {
  next: string
  session?: Opened
  fenceToken: number
  grant?: Grant
  obstacle?: Obstacle
}

export interface Refusal {
  code: string
  message: string
  field?: string | undefined
  /** Seconds, with or without their unit. */
  retryAfter?: string | undefined
}

export type BatchCall = { take: object } | { resign: object }

export interface BatchResult {
  take?: TakeAnswer
  resign?: { revision: number }
  refusal?: Refusal
}
