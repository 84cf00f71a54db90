// The parts of the API's schemas that the console reads. Only the type checker loads this file.

/**
 * @typedef {{name: string, documents?: number, bytes?: number, shardKeyPath?: string, indexes: string[],
 *   createdMs: number, historyMs?: number, expireAfterMs?: number, compact?: boolean, colocated?: string[],
 *   preserveWhitespace: boolean, xmlSchema?: string, jsonSchema?: string, schematron?: string, schematronPhase?: string,
 *   ignoredChecks?: string[], validationMode?: string, namespaces?: Record<string, string>,
 *   labels?: string[]}} Container
 * @typedef {{historyMs?: number, expireAfterMs?: number, xmlSchema?: string | null, jsonSchema?: string | null,
 *   schematron?: string | null, schematronPhase?: string | null, ignoredChecks?: string[], validationMode?: string,
 *   namespaces?: Record<string, string | null>, addLabels?: string[]}} ContainerSettings
 * @typedef {{id: string, name?: string}} Author
 * @typedef {{document: string, path: string, line?: number, reason: string}} Violation
 * @typedef {{type: "put" | "delete", name: string, version: string, modifiedMs: number, bytes: number,
 *   contentHash: string, mediaType?: string, label?: string, author?: Author}} DocumentVersion
 * @typedef {{name: string, version: string, bytes: number, modifiedMs: number, shard: number,
 *   mediaType?: string, label?: string, author?: Author, warnings?: Violation[]}} DocumentInfo
 * @typedef {{name: string, definition: string, state: string, failure?: string, automatic?: boolean,
 *   outdated?: boolean, enforced?: boolean, unfit?: number}} Index
 * @typedef {{kind: string, text: string, document?: string}} Item
 * @typedef {{shard: number, node: string, documents: number, items: number, bytes: number, elapsedUs: number,
 *   foundBy: string}} ShardProfile
 * @typedef {{items: number, truncated: boolean, elapsedUs: number, shardsQueried: number, shardsTotal: number,
 *   shards: ShardProfile[], documentsChanged: number, commitTimestamp?: string, warnings?: Violation[],
 *   hints?: Hint[], read?: {consistency: string, staleMs?: number}}} Summary
 * @typedef {{code: string, message: string, help: string, line: number, namespace?: string}} Hint
 * @typedef {{plan: string, tree?: string, updating: boolean}} Plan
 * @typedef {{type: string, value: string}} TypedValue
 * @typedef {{query: string, variables?: Record<string, TypedValue | TypedValue[]>, container?: string,
 *   consistency?: string, limit?: number, indent?: boolean, jsonNodes?: boolean}} QueryRequest
 * @typedef {{name: string, type: string, required: boolean, source?: string}} EndpointParameter
 * @typedef {{name: string, path: string, template?: string, methods: string[], error?: string,
 *   parameters: EndpointParameter[], application?: string, module?: string, role?: string, public?: boolean}} Endpoint
 * @typedef {{name: string, path: string, version: string, modifiedMs: number, modules?: string[],
 *   staticFiles?: number}} Application
 * @typedef {{id: string, node: string, ageMs: number, items: number, peerAddress: string, text: string}} RunningQuery
 * @typedef {{user: string, name?: string, groups?: string[], roles: string[], grants: string[], open: boolean,
 *   loginRequired: boolean}} Caller
 * @typedef {{name: string, roles: string[], hasPassword: boolean, keys: number, sinceMs: number}} User
 * @typedef {{name: string, grants: string[], builtIn: boolean}} Role
 * @typedef {{issuer: string, audience?: string, clientId?: string, rolesClaim?: string, subjectClaim?: string,
 *   nameClaim?: string, scopes?: string[], loginParameters?: Record<string, string>, idTokens?: boolean,
 *   ca?: string}} ProviderSettings
 * @typedef {{name: string, settings: ProviderSettings, mappings: {group: string, roles: string[]}[],
 *   keyIds: string[]}} Provider
 * @typedef {{name: string, issuer: string, clientId: string, authorizationEndpoint: string, tokenEndpoint: string,
 *   scopes: string[], loginParameters: Record<string, string>, idTokens: boolean}} SignInProvider
 * @typedef {{readsPerS: number, writesPerS: number, queriesPerS: number, writeP99Ms: number, cpuPercent: number,
 *   memoryBytes: number, diskUsedBytes: number, diskTotalBytes: number}} NodeLoad
 * @typedef {{name: string, state: string, reason: string, cause?: string, controlRole: string, data: boolean,
 *   zone: string, clientAddress: string, version: string, uptimeS: number, shardLeaders: number,
 *   shardCopies: number, lastSeenMs: number, load: NodeLoad | null}} ClusterNode
 * @typedef {{node: string, role: string, state: string, lagEntries: number}} Replica
 * @typedef {{id: number, leader: string, term: number, state: string, replicas: Replica[], documents: number,
 *   bytes: number, requestsPerS: number}} Shard
 * @typedef {{id: number, timeMs: number, level: string, subject: string, text: string}} ClusterEvent
 * @typedef {{role: string, state: string, otherCluster: string, otherAddress: string, lagMs: number | null,
 *   reason: string}} Standby
 * @typedef {{health: string, shardsState: string, clusterId: string, quorum: boolean, viewFrom: string,
 *   nodes: ClusterNode[], shards: Shard[], events: ClusterEvent[],
 *   attention?: {severity: string, what: string, next: string}[],
 *   moves: {shard: number, from: string, to: string, percent: number}[],
 *   operations?: {kind: string, done: number, all: number, waitsFor: string, estimatedMs?: number,
 *     steps: {group: string, to: string, percent: number}[]}[],
 *   standby?: Standby | null, security?: string,
 *   securityDetails?: {level: string, trustedHosts?: string[], adoptingHosts?: boolean, hostsEnforced?: boolean} | null,
 *   settings: {replicationFactor: number} | null}} Cluster
 * @typedef {{nodes: number, healthyNodes: number, unhealthyNodes: {name: string, state: string}[],
 *   unavailableShards: number, leaderChanges: number, readsPerS: number, writesPerS: number, queriesPerS: number,
 *   readP99Ms: number, writeP99Ms: number}} ClusterFigures
 * @typedef {{timeMs: number, cluster?: ClusterFigures,
 *   local: {serverErrors: number, clientErrors: number, p50Us: number, p99Us: number, maxUs: number}}} MetricsSample
 * @typedef {{node: string, intervalMs: number, samples: MetricsSample[]}} MetricsHistory
 * @typedef {{endpoint: string, shape: string, calls: number, totalTimeUs: number, maxTimeUs: number,
 *   documentsRead: number, peakMemoryBytes: number, conflicts: number, errors: number, overloaded: number,
 *   idleMs: number, shardsVisited: number, commits: number, committedShards: number, advice?: string,
 *   contentionAdvice?: string}} ShapeStatistics
 * @typedef {{shapes: ShapeStatistics[], totalShapes: number, evictedShapes: number, missingNodes: string[],
 *   contendedDocuments: {container: string, name: string, conflicts: number}[]}} QueryStatistics
 */

/**
 * One page of the console.
 * @typedef {object} Screen
 * @property {HTMLElement} element
 * @property {(parameters: URLSearchParams) => void} show Called on every navigation to or within the screen.
 * @property {() => void} [hide]
 * @property {() => boolean} [hasUnsavedChanges]
 */

export {};
