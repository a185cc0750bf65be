/** The commands and categories of Valkey 9, Redis 8 and their bundled modules that kvraft lacks. Rules can name them, without an effect. */
import { isLeftOut } from '../commands/introspection.ts';

/** By prefix. `isLeftOut` knows the other commands. */
const NAMES = new Set(
  Object.entries({
    '@': 'json search timeseries bloom cuckoo cms topk tdigest array',
    '': 'asking cluster hotkeys trimslots',
    'cluster|':
      'addslots addslotsrange bumpepoch cancelslotmigrations count-failure-reports countkeysinslot delslots delslotsrange ' +
      'failover flushslot flushslots forget getkeysinslot getslotmigrations help info keyslot links meet migrateslots migration ' +
      'myid myshardid nodes replicas replicate reset saveconfig set-config-epoch setslot shards slaves slot-stats slots syncslots',
    'commandlog|': 'get help len reset',
    'hotkeys|': 'get help reset start stop',
    'module|': 'load loadex unload',
    'sentinel|':
      'config debug failover flushconfig info-cache is-master-down-by-addr is-primary-down-by-addr monitor remove reset set ' +
      'simulate-failure',
    ar: 'count del delrange get getrange grep info insert lastitems len mget mset next op ring scan seek set',
    v: 'add card dim emb getattr info ismember links randmember range rem setattr sim',
    'bf.': 'add card debug exists info insert load loadchunk madd mexists reserve scandump',
    'cf.': 'add addnx compact count debug del exists info insert insertnx loadchunk mexists reserve scandump',
    'cms.': 'incrby info initbydim initbyprob merge query',
    'ft.':
      '_debug _list add aggregate aliasadd aliasdel aliaslist aliasupdate alter config create cursor del dictadd dictdel dictdump ' +
      'drop dropindex explain explaincli get hybrid info mget profile search spellcheck sugadd sugdel sugget suglen synadd ' +
      'syndump synupdate tagvals',
    'ft.config|': 'get help set',
    'ft.cursor|': 'del gc profile read',
    'json.':
      'arrappend arrindex arrinsert arrlen arrpop arrtrim clear debug del forget get merge mget mset numincrby nummultby ' +
      'numpowby objkeys objlen resp set strappend strlen toggle type',
    'tdigest.': 'add byrank byrevrank cdf create info max merge min quantile rank reset revrank trimmed_mean',
    'topk.': 'add count incrby info list query reserve',
    'ts.':
      'add alter create createrule decrby del deleterule get incrby info madd mget mrange mrevrange nrange nrevrange ' +
      'queryindex querylabels range read revrange',
  }).flatMap(([prefix, names]) => names.split(' ').map((name) => prefix + name)),
);

const CONTAINERS = new Set([...NAMES].flatMap((name) => /^[^|]+(?=\|)/.exec(name) ?? []));

const isForeign = (name: string): boolean => NAMES.has(name) || isLeftOut(name);

/** Like `isKnownRule`, for these names. */
export function isForeignRule(rule: string): boolean {
  const [, command = ''] = /^\+([^@|]+)\|[^|]+$/.exec(rule) ?? [];
  return isForeign(rule.slice(1)) || (isForeign(command) && !CONTAINERS.has(command));
}
