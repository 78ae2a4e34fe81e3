import { RankRequest_Order } from "@insight";
import { Autocomplete, type AutocompleteProps } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { once, useInsight } from "../api";
import { t } from "../text";

/** Suggests the busiest topics that match what was typed. */
export function TopicInput(props: AutocompleteProps) {
  const [filter] = useDebouncedValue(props.value, 150);
  const { data } = useInsight("rankTopics", { filter, order: RankRequest_Order.RATE, max: 8 }, once);
  const names = data?.topics.map(({ name }) => name).filter((name) => name !== props.value);
  return <Autocomplete label={t.topic} data={names} {...props} />;
}
